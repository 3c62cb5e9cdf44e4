# This template has not been deployed on AWS. It passes cfn-lint, and a test runs its commands,
# variables and health check on Linux.
#
# The stack completes only once you have run AdminTask, which starts the cluster. See docs/aws.md.
AWSTemplateFormatVersion: "2010-09-09"
Description: Three limitd nodes on ECS Fargate, in three zones of an existing VPC

Parameters:
  Image:
    Type: String
    Description: The limitd image, with its tag
  Vpc:
    Type: AWS::EC2::VPC::Id
    Description: A VPC with DNS resolution and DNS host names
  Subnets:
    Type: List<AWS::EC2::Subnet::Id>
    Description: Three private subnets in different zones, which reach the image, Secrets Manager and CloudWatch Logs
  Zones:
    Type: String
    Description: The zone and CIDR block of each subnet, as in a=10.0.1.0/24,b=10.0.2.0/24,c=10.0.3.0/24
    AllowedPattern: '^[\w-]+=[\d.]+/\d+(,[\w-]+=[\d.]+/\d+){2}$'
    ConstraintDescription: must have three zones, as in a=10.0.1.0/24,b=10.0.2.0/24,c=10.0.3.0/24
  Architecture:
    Type: String
    Default: X86_64
    AllowedValues: [X86_64, ARM64]
  Cpu:
    Type: Number
    Default: 1024
    Description: CPU units of each node
  Memory:
    Type: Number
    Default: 2048
    Description: MiB of each node, half of which may hold keys

Resources:
  Cluster:
    Type: AWS::ECS::Cluster
    Properties:
      ClusterName: !Ref AWS::StackName

  Logs:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /ecs/${AWS::StackName}
      RetentionInDays: 30

  # Changing GenerateSecretString makes a new value, which the running nodes do not have.
  ClusterSecret:
    Type: AWS::SecretsManager::Secret
    Properties:
      GenerateSecretString: {PasswordLength: 64, ExcludePunctuation: true}

  Password:
    Type: AWS::SecretsManager::Secret
    Properties:
      GenerateSecretString: {PasswordLength: 32, ExcludePunctuation: true}

  ExecutionRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: ecs-tasks.amazonaws.com}
            Action: sts:AssumeRole
      ManagedPolicyArns:
        - !Sub arn:${AWS::Partition}:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy
      Policies:
        - PolicyName: secrets
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: [!Ref ClusterSecret, !Ref Password]

  ClientGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Clients of limitd
      VpcId: !Ref Vpc

  NodeGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Nodes of limitd
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {IpProtocol: tcp, FromPort: 6380, ToPort: 6380, SourceSecurityGroupId: !Ref ClientGroup}
        - {IpProtocol: tcp, FromPort: 8380, ToPort: 8380, SourceSecurityGroupId: !Ref ClientGroup}

  PeerIngress:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      GroupId: !Ref NodeGroup
      SourceSecurityGroupId: !Ref NodeGroup
      IpProtocol: tcp
      FromPort: 7380
      ToPort: 7380

  # Service Connect would hide the tasks' addresses.
  Namespace:
    Type: AWS::ServiceDiscovery::PrivateDnsNamespace
    Properties:
      Name: !Sub ${AWS::StackName}.internal
      Vpc: !Ref Vpc
      Properties:
        DnsProperties:
          SOA: {TTL: 5} # for how long resolvers remember that the name was empty

  # Route 53 answers with the healthy tasks, or with all while none is, as before `cluster init`.
  Discovery:
    Type: AWS::ServiceDiscovery::Service
    Properties:
      Name: nodes
      NamespaceId: !Ref Namespace
      DnsConfig:
        RoutingPolicy: MULTIVALUE
        DnsRecords: [{Type: A, TTL: 1}]
      HealthCheckCustomConfig: {FailureThreshold: 1}

  NodeTask:
    Type: AWS::ECS::TaskDefinition
    Properties:
      Family: !Sub ${AWS::StackName}-node
      RequiresCompatibilities: [FARGATE]
      RuntimePlatform: {OperatingSystemFamily: LINUX, CpuArchitecture: !Ref Architecture}
      NetworkMode: awsvpc
      Cpu: !Ref Cpu
      Memory: !Ref Memory
      ExecutionRoleArn: !GetAtt ExecutionRole.Arn
      ContainerDefinitions:
        - Name: limitd
          Image: !Ref Image
          Memory: !Ref Memory # limitd sizes its table from this limit
          Command:
            - serve
            # Without this flag, each task would start a cluster of its own, and pass as healthy.
            - !Sub --discover=nodes.${AWS::StackName}.internal
            - !Sub --zones=${Zones}
            - --stop-timeout=110s
          StopTimeout: 120 # the most that Fargate allows
          Secrets:
            - {Name: LIMITD_CLUSTER_SECRET, ValueFrom: !Ref ClusterSecret}
            - {Name: LIMITD_REQUIREPASS, ValueFrom: !Ref Password}
            - {Name: LIMITD_PASSWORD, ValueFrom: !Ref Password} # for the health check
          HealthCheck:
            # Without --sticky, ECS would replace the survivors of a lost quorum.
            Command: [CMD, /usr/bin/limitd, health, --sticky, --addr=127.0.0.1]
            StartPeriod: 300
            Interval: 10
            Timeout: 5
            Retries: 6
          LogConfiguration:
            LogDriver: awslogs
            Options:
              awslogs-group: !Ref Logs
              awslogs-region: !Ref AWS::Region
              awslogs-stream-prefix: node
              mode: non-blocking

  # Only an operator runs this task. Override its command for others, such as `cluster recover`.
  AdminTask:
    Type: AWS::ECS::TaskDefinition
    Properties:
      Family: !Sub ${AWS::StackName}-admin
      RequiresCompatibilities: [FARGATE]
      RuntimePlatform: {OperatingSystemFamily: LINUX, CpuArchitecture: !Ref Architecture}
      NetworkMode: awsvpc
      Cpu: "256"
      Memory: "512"
      ExecutionRoleArn: !GetAtt ExecutionRole.Arn
      ContainerDefinitions:
        - Name: limitd
          Image: !Ref Image
          Command: [cluster, init]
          Environment:
            - {Name: LIMITD_ADDR, Value: !Sub "nodes.${AWS::StackName}.internal"}
          Secrets:
            - {Name: LIMITD_PASSWORD, ValueFrom: !Ref Password}
          LogConfiguration:
            LogDriver: awslogs
            Options:
              awslogs-group: !Ref Logs
              awslogs-region: !Ref AWS::Region
              awslogs-stream-prefix: admin

  Service:
    Type: AWS::ECS::Service
    DependsOn: [AdminTask, PeerIngress] # needed while CloudFormation waits for healthy tasks
    Properties:
      ServiceName: nodes
      Cluster: !Ref Cluster
      TaskDefinition: !Ref NodeTask
      LaunchType: FARGATE
      DesiredCount: 3
      AvailabilityZoneRebalancing: ENABLED
      DeploymentConfiguration:
        MinimumHealthyPercent: 100
        MaximumPercent: 134 # one task at a time, because Cloud Map lists a healthy one about 30 s late
        DeploymentCircuitBreaker: {Enable: true, Rollback: true}
      ServiceRegistries:
        - RegistryArn: !GetAtt Discovery.Arn
      NetworkConfiguration:
        AwsvpcConfiguration:
          Subnets: !Ref Subnets
          SecurityGroups: [!Ref NodeGroup, !Ref ClientGroup]

Outputs:
  Address:
    Description: The name for LIMITD_ADDR
    Value: !Sub nodes.${AWS::StackName}.internal
  ClientGroup:
    Description: The security group to add to applications and to Prometheus
    Value: !Ref ClientGroup
  Password:
    Description: The secret that has the default user's password
    Value: !Ref Password
