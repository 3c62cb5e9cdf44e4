# This template has not been deployed on AWS. It passes cfn-lint, and tests run its commands,
# variables, health check and log filters on Linux. See docs/aws.md.
AWSTemplateFormatVersion: "2010-09-09"
Description: Three limitd nodes on ECS Fargate, in three zones of an existing VPC, with backups and alarms

Parameters:
  Image:
    Type: String
    Description: The limitd image, with its tag
  Vpc:
    Type: AWS::EC2::VPC::Id
    Description: A VPC with DNS resolution and DNS host names
  Subnets:
    Type: List<AWS::EC2::Subnet::Id>
    Description: Three private subnets in different zones, which reach the image, S3, Secrets Manager and CloudWatch Logs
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
  Tasks:
    Type: Number
    Default: 3
    AllowedValues: [0, 3]
    Description: 0 stops the cluster, which then needs a restore
  AlarmEmail:
    Type: String
    Default: ""
    Description: An address to subscribe to the alarms
  BackupAlarmSeconds:
    Type: Number
    Default: 900
    MinValue: 1
    Description: The age of the newest backup that raises an alarm. Allow three times --backup-every.
  BucketName:
    Type: String
    Default: ""
    Description: The bucket for backups, by default STACK-backups-ACCOUNT-REGION. Required if the stack's name has capitals or over 27 characters.
  BucketExists:
    Type: String
    Default: "false"
    AllowedValues: ["false", "true"]
    Description: BucketName already exists in this Region, as after a stack was deleted
  BackupPrefix:
    Type: String
    Default: limitd
    AllowedPattern: '^[\w-]+(/[\w-]+)*$'
    Description: The cluster's folder in the bucket. Only with an unused one do the nodes start an empty cluster.
  TlsCertArn:
    Type: String
    Default: ""
    Description: A secret with a certificate for nodes.STACK.internal, as PEM. Choose TLS at the start, because turning it on or off cuts off all running proxies.
  TlsKeyArn:
    Type: String
    Default: ""
    Description: A secret with that certificate's key, as PEM
  TlsCaArn:
    Type: String
    Default: ""
    Description: A secret with the CA that has signed it, as PEM
  RotationArn:
    Type: String
    Default: ""
    Description: During a rotation, a secret with the old and the new password, one per line
  FeatureLevel:
    Type: String
    Default: ""
    AllowedPattern: '^([7-9]|[1-9]\d)?$'
    ConstraintDescription: must be empty, or at least 7
    Description: The feature level to hold, so that you can return to the previous image
  Flags:
    Type: String
    Default: ""
    AllowedPattern: '^(--\S+( \S+)*)?$'
    ConstraintDescription: must be flags with single spaces between them, as in --backup-every=1m --log-format=json
    Description: Further flags of limitd serve, separated by spaces
  FirstShardPassword:
    Type: String
    Default: ""
    Description: For a new shard, the output Password of the first one's stack. The nodes then start no cluster, and wait for limitd shard split.
  FirstShardClientGroup:
    Type: String
    Default: ""
    Description: For a new shard, the output ClientGroup of the first one's stack

Rules:
  CompleteShard:
    Assertions:
      - AssertDescription: Give both FirstShardPassword and FirstShardClientGroup, or neither
        Assert: !Or
          - !And [!Equals [!Ref FirstShardPassword, ""], !Equals [!Ref FirstShardClientGroup, ""]]
          - !And [!Not [!Equals [!Ref FirstShardPassword, ""]], !Not [!Equals [!Ref FirstShardClientGroup, ""]]]
  NamedBucket:
    RuleCondition: !Equals [!Ref BucketExists, "true"]
    Assertions:
      - AssertDescription: BucketExists needs BucketName
        Assert: !Not [!Equals [!Ref BucketName, ""]]
  CompleteTls:
    Assertions:
      - AssertDescription: Give all of TlsCertArn, TlsKeyArn and TlsCaArn, or none
        Assert: !Or
          - !And [!Equals [!Ref TlsCertArn, ""], !Equals [!Ref TlsKeyArn, ""], !Equals [!Ref TlsCaArn, ""]]
          - !And [!Not [!Equals [!Ref TlsCertArn, ""]], !Not [!Equals [!Ref TlsKeyArn, ""]], !Not [!Equals [!Ref TlsCaArn, ""]]]

Conditions:
  CreatesBucket: !Equals [!Ref BucketExists, "false"]
  HasBucketName: !Not [!Equals [!Ref BucketName, ""]]
  HasEmail: !Not [!Equals [!Ref AlarmEmail, ""]]
  HasFlags: !Not [!Equals [!Ref Flags, ""]]
  HasTls: !And
    - !Not [!Equals [!Ref TlsCertArn, ""]]
    - !Not [!Equals [!Ref TlsKeyArn, ""]]
    - !Not [!Equals [!Ref TlsCaArn, ""]]
  IsFirst: !Or [!Equals [!Ref FirstShardPassword, ""], !Equals [!Ref FirstShardClientGroup, ""]] # or unsharded
  Rotates: !Not [!Equals [!Ref RotationArn, ""]]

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
    Condition: IsFirst
    Properties:
      GenerateSecretString: {PasswordLength: 32, ExcludePunctuation: true}

  # The name is fixed, so that a stack that is created again fails here. With a generated name, it
  # would get a new bucket, and start an empty cluster.
  Bucket:
    Type: AWS::S3::Bucket
    Condition: CreatesBucket
    DeletionPolicy: RetainExceptOnCreate # a rollback can delete only an empty bucket
    UpdateReplacePolicy: Retain
    Properties:
      BucketName: !If [HasBucketName, !Ref BucketName, !Sub "${AWS::StackName}-backups-${AWS::AccountId}-${AWS::Region}"]
      BucketEncryption:
        ServerSideEncryptionConfiguration:
          - ServerSideEncryptionByDefault: {SSEAlgorithm: AES256}
      OwnershipControls:
        Rules: [{ObjectOwnership: BucketOwnerEnforced}]
      PublicAccessBlockConfiguration:
        BlockPublicAcls: true
        BlockPublicPolicy: true
        IgnorePublicAcls: true
        RestrictPublicBuckets: true

  BucketPolicy:
    Type: AWS::S3::BucketPolicy
    Condition: CreatesBucket
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      Bucket: !Ref Bucket
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Deny
            Principal: "*"
            Action: s3:*
            Resource: [!GetAtt Bucket.Arn, !Sub "${Bucket.Arn}/*"]
            Condition:
              Bool: {"aws:SecureTransport": "false"}

  NodeRole:
    Type: AWS::IAM::Role
    Metadata:
      cfn-lint: {config: {ignore_checks: [W1031]}} # the rule NamedBucket excludes empty values
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: ecs-tasks.amazonaws.com}
            Action: sts:AssumeRole
            Condition:
              StringEquals: {"aws:SourceAccount": !Ref "AWS::AccountId"}
      Policies:
        - PolicyName: backups
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: ["s3:ListBucket"]
                Resource: !Sub
                  - arn:${AWS::Partition}:s3:::${Name}
                  - Name: !If [CreatesBucket, !Ref Bucket, !Ref BucketName]
              - Effect: Allow
                Action: ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
                Resource: !Sub
                  - arn:${AWS::Partition}:s3:::${Name}/${BackupPrefix}/*
                  - Name: !If [CreatesBucket, !Ref Bucket, !Ref BucketName]

  AdminRole:
    Type: AWS::IAM::Role
    Metadata:
      cfn-lint: {config: {ignore_checks: [W1031]}} # the rule NamedBucket excludes empty values
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: ecs-tasks.amazonaws.com}
            Action: sts:AssumeRole
            Condition:
              StringEquals: {"aws:SourceAccount": !Ref "AWS::AccountId"}
      Policies:
        - PolicyName: backups
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: ["s3:ListBucket"]
                Resource: !Sub
                  - arn:${AWS::Partition}:s3:::${Name}
                  - Name: !If [CreatesBucket, !Ref Bucket, !Ref BucketName]
              - Effect: Allow
                Action: ["s3:GetObject"]
                Resource: !Sub
                  - arn:${AWS::Partition}:s3:::${Name}/${BackupPrefix}/*
                  - Name: !If [CreatesBucket, !Ref Bucket, !Ref BucketName]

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
                Action: ["secretsmanager:GetSecretValue"]
                Resource:
                  - !Ref ClusterSecret
                  - !If [IsFirst, !Ref Password, !Ref FirstShardPassword]
                  - !If [Rotates, !Ref RotationArn, !Ref "AWS::NoValue"]
                  - !If [HasTls, !Ref TlsCertArn, !Ref "AWS::NoValue"]
                  - !If [HasTls, !Ref TlsKeyArn, !Ref "AWS::NoValue"]
                  - !If [HasTls, !Ref TlsCaArn, !Ref "AWS::NoValue"]

  ClientGroup:
    Type: AWS::EC2::SecurityGroup
    Condition: IsFirst
    Properties:
      GroupDescription: Clients of limitd
      VpcId: !Ref Vpc

  NodeGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Nodes of limitd
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {IpProtocol: tcp, FromPort: 6380, ToPort: 6380, SourceSecurityGroupId: !If [IsFirst, !Ref ClientGroup, !Ref FirstShardClientGroup]}
        - {IpProtocol: tcp, FromPort: 8380, ToPort: 8380, SourceSecurityGroupId: !If [IsFirst, !Ref ClientGroup, !Ref FirstShardClientGroup]}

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

  # Route 53 answers with the healthy tasks, or with all while none is, as before the cluster starts.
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
      TaskRoleArn: !GetAtt NodeRole.Arn
      Volumes: [{Name: data}]
      ContainerDefinitions:
        - Name: limitd
          Image: !Ref Image
          Memory: !Ref Memory # limitd sizes its table from this limit
          # Without --discover, each task would start a cluster of its own, and pass as healthy.
          Command: !Split
            - " "
            - !Sub
              - serve --discover=nodes.${AWS::StackName}.internal --zones=${Zones}${More}
              - More: !If [HasFlags, !Sub " ${Flags}", ""]
          # These are variables, so that Flags can override them, and an older image still starts.
          Environment:
            - Name: LIMITD_BACKUP_TO
              Value: !Sub
                - s3://${Name}/${BackupPrefix}
                - Name: !If [CreatesBucket, !Ref Bucket, !Ref BucketName]
            - {Name: LIMITD_INIT_ONCE, Value: !If [IsFirst, "true", "false"]}
            - {Name: LIMITD_STATUS_EVERY, Value: 1m}
            - {Name: LIMITD_STOP_TIMEOUT, Value: 110s}
            - {Name: LIMITD_FEATURE_LEVEL, Value: !Ref FeatureLevel}
            - {Name: AWS_REGION, Value: !Ref "AWS::Region"}
            - !If [HasTls, {Name: LIMITD_SNI, Value: !Sub "nodes.${AWS::StackName}.internal"}, !Ref "AWS::NoValue"]
          Secrets:
            - {Name: LIMITD_CLUSTER_SECRET, ValueFrom: !Ref ClusterSecret}
            - !If
              - Rotates
              - {Name: LIMITD_PASSWORDS, ValueFrom: !Ref RotationArn}
              - {Name: LIMITD_REQUIREPASS, ValueFrom: !If [IsFirst, !Ref Password, !Ref FirstShardPassword]}
            - !If [HasTls, {Name: LIMITD_TLS_CERT, ValueFrom: !Ref TlsCertArn}, !Ref "AWS::NoValue"]
            - !If [HasTls, {Name: LIMITD_TLS_KEY, ValueFrom: !Ref TlsKeyArn}, !Ref "AWS::NoValue"]
            # The health check needs these two.
            - {Name: LIMITD_PASSWORD, ValueFrom: !If [IsFirst, !Ref Password, !Ref FirstShardPassword]}
            - !If [HasTls, {Name: LIMITD_CACERT, ValueFrom: !Ref TlsCaArn}, !Ref "AWS::NoValue"]
          StopTimeout: 120 # the most that Fargate allows
          # The path is the image's VOLUME, from which the volume takes its owner.
          MountPoints: [{SourceVolume: data, ContainerPath: /data}]
          # After 0 and 3, the node is no longer a member, so it needs a new task with an empty disk.
          RestartPolicy: {Enabled: true, IgnoredExitCodes: [0, 3], RestartAttemptPeriod: 60}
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
      TaskRoleArn: !GetAtt AdminRole.Arn
      ContainerDefinitions:
        - Name: limitd
          Image: !Ref Image
          Command: [cluster, init] # the nodes refuse this while backups exist
          Environment:
            - {Name: LIMITD_ADDR, Value: !Sub "nodes.${AWS::StackName}.internal"}
            - {Name: AWS_REGION, Value: !Ref "AWS::Region"}
            - !If [HasTls, {Name: LIMITD_SNI, Value: !Sub "nodes.${AWS::StackName}.internal"}, !Ref "AWS::NoValue"]
          Secrets:
            - {Name: LIMITD_PASSWORD, ValueFrom: !If [IsFirst, !Ref Password, !Ref FirstShardPassword]}
            - !If [HasTls, {Name: LIMITD_CACERT, ValueFrom: !Ref TlsCaArn}, !Ref "AWS::NoValue"]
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
      DesiredCount: !Ref Tasks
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
          SecurityGroups: [!Ref NodeGroup, !If [IsFirst, !Ref ClientGroup, !Ref FirstShardClientGroup]]

  Topic:
    Type: AWS::SNS::Topic

  Subscription:
    Type: AWS::SNS::Subscription
    Condition: HasEmail
    Properties: {TopicArn: !Ref Topic, Protocol: email, Endpoint: !Ref AlarmEmail}

  LeaderFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.msg = "status" }'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: leader_known, MetricValue: $.leader_known}

  VotersFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.msg = "status" }'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: healthy_voters, MetricValue: $.healthy_voters}

  MemoryFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.msg = "status" }'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: memory_percent, MetricValue: $.memory_percent}

  # A node that waits for a cluster knows of no backup, and reports the time since its start.
  BackupFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.msg = "status" && $.leader_known = 1 }'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: backup_age_seconds, MetricValue: $.backup_age_seconds}

  CallsFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.msg = "status" }'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: calls, MetricValue: $.calls}

  ErrorsFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.msg = "status" }'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: errors, MetricValue: $.errors}

  # There is one filter for each --log-format. A count in the status would miss the errors of a node that stops.
  TextLogFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '"level=ERROR"'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: logged_errors, MetricValue: "1"}

  JsonLogFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.level = "ERROR" }'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: logged_errors, MetricValue: "1"}

  ClockFilter:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.msg = "status" }'
      MetricTransformations:
        - {MetricNamespace: !Sub "limitd/${AWS::StackName}", MetricName: clock_drift_seconds, MetricValue: $.clock_drift_seconds}

  # Each alarm takes the maximum over the nodes, so the zeros of a waiting replacement raise none.
  # Missing data raises the first four, so they are created after the service.
  NoLeaderAlarm:
    Type: AWS::CloudWatch::Alarm
    DependsOn: Service
    Properties:
      AlarmDescription: No limitd node has a leader, so calls fail. Keep the tasks running, and see docs/aws.md.
      Namespace: !Sub limitd/${AWS::StackName}
      MetricName: leader_known
      Statistic: Maximum
      ComparisonOperator: LessThanThreshold
      Threshold: 1
      Period: 60
      EvaluationPeriods: 2
      TreatMissingData: breaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  VotersAlarm:
    Type: AWS::CloudWatch::Alarm
    DependsOn: Service
    Properties:
      AlarmDescription: limitd has fewer than three healthy voters. See why ECS starts no healthy task.
      Namespace: !Sub limitd/${AWS::StackName}
      MetricName: healthy_voters
      Statistic: Maximum
      ComparisonOperator: LessThanThreshold
      Threshold: 3
      Period: 60
      EvaluationPeriods: 5
      TreatMissingData: breaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  MemoryAlarm:
    Type: AWS::CloudWatch::Alarm
    DependsOn: Service
    Properties:
      AlarmDescription: limitd uses over 80% of its memory for keys. Raise the parameter Memory.
      Namespace: !Sub limitd/${AWS::StackName}
      MetricName: memory_percent
      Statistic: Maximum
      ComparisonOperator: GreaterThanThreshold
      Threshold: 80
      Period: 60
      EvaluationPeriods: 3
      TreatMissingData: breaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  BackupAlarm:
    Type: AWS::CloudWatch::Alarm
    DependsOn: Service
    Properties:
      AlarmDescription: limitd has no recent backup. Search its log for "backup failed".
      Namespace: !Sub limitd/${AWS::StackName}
      MetricName: backup_age_seconds
      Statistic: Maximum
      ComparisonOperator: GreaterThanThreshold
      Threshold: !Ref BackupAlarmSeconds
      Period: 60
      EvaluationPeriods: 3
      TreatMissingData: breaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  CallsAlarm:
    Type: AWS::CloudWatch::Alarm
    DependsOn: Service
    Properties:
      AlarmDescription: Calls to limitd fail through no fault of their own. The error that clients get names the cause; see docs/errors.md.
      Namespace: !Sub limitd/${AWS::StackName}
      MetricName: errors
      Statistic: Maximum
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      Period: 60
      EvaluationPeriods: 5
      DatapointsToAlarm: 3
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # The period spans two backups, so that an error that comes with each keeps the alarm raised.
  LogAlarm:
    Type: AWS::CloudWatch::Alarm
    DependsOn: Service
    Properties:
      AlarmDescription: A limitd node has logged an error. Search its log for ERROR.
      Namespace: !Sub limitd/${AWS::StackName}
      MetricName: logged_errors
      Statistic: Maximum
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      Period: 600
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  ClockAlarm:
    Type: AWS::CloudWatch::Alarm
    DependsOn: Service
    Properties:
      AlarmDescription: limitd's date is more than 5 s off, so windows end at the wrong time. See docs/clocks.md.
      Namespace: !Sub limitd/${AWS::StackName}
      MetricName: clock_drift_seconds
      Statistic: Maximum
      ComparisonOperator: GreaterThanThreshold
      Threshold: 5
      Period: 60
      EvaluationPeriods: 15
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  Dashboard:
    Type: AWS::CloudWatch::Dashboard
    Properties:
      DashboardName: !Sub ${AWS::StackName}-${AWS::Region}
      DashboardBody: !Sub |
        {"widgets": [
          {"type": "alarm", "width": 24, "height": 2, "properties": {
            "alarms": ["${NoLeaderAlarm.Arn}", "${VotersAlarm.Arn}", "${MemoryAlarm.Arn}", "${BackupAlarm.Arn}",
              "${CallsAlarm.Arn}", "${LogAlarm.Arn}", "${ClockAlarm.Arn}"]}},
          {"type": "metric", "width": 12, "height": 6, "properties": {
            "title": "Calls and errors a minute", "region": "${AWS::Region}", "period": 60, "stat": "Sum",
            "metrics": [["limitd/${AWS::StackName}", "calls"], ["limitd/${AWS::StackName}", "errors"]]}},
          {"type": "metric", "width": 12, "height": 6, "properties": {
            "title": "Voters and leader", "region": "${AWS::Region}", "period": 60, "stat": "Maximum",
            "metrics": [["limitd/${AWS::StackName}", "healthy_voters"], ["limitd/${AWS::StackName}", "leader_known"]]}},
          {"type": "metric", "width": 12, "height": 6, "properties": {
            "title": "Memory for keys, in percent", "region": "${AWS::Region}", "period": 60, "stat": "Maximum",
            "metrics": [["limitd/${AWS::StackName}", "memory_percent"]]}},
          {"type": "metric", "width": 12, "height": 6, "properties": {
            "title": "Age of the newest backup, in seconds", "region": "${AWS::Region}", "period": 60, "stat": "Maximum",
            "metrics": [["limitd/${AWS::StackName}", "backup_age_seconds"]]}}
        ]}

Outputs:
  Address:
    Description: The name for LIMITD_ADDR
    Value: !Sub nodes.${AWS::StackName}.internal
  ClientGroup:
    Description: The security group to add to applications and to Prometheus
    Value: !If [IsFirst, !Ref ClientGroup, !Ref FirstShardClientGroup]
  Password:
    Description: The secret that has the default user's password
    Value: !If [IsFirst, !Ref Password, !Ref FirstShardPassword]
  Backups:
    Description: The URL for limitd cluster init --from
    Value: !Sub
      - s3://${Name}/${BackupPrefix}
      - Name: !If [CreatesBucket, !Ref Bucket, !Ref BucketName]
  Topic:
    Description: The SNS topic that gets the alarms
    Value: !Ref Topic
