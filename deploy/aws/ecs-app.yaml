# This template has not been deployed on AWS. It passes cfn-lint, and a test runs the proxy's command.
#
# Run the task with the security group ClientGroup of ecs.yaml. See docs/aws.md.
AWSTemplateFormatVersion: "2010-09-09"
Description: An application's task definition, with limitd proxy as its sidecar

Parameters:
  AppImage:
    Type: String
  Image:
    Type: String
    Description: The limitd image, with its tag
  Address:
    Type: String
    Description: The output Address of ecs.yaml, or those of several shards with commas between them
  ProxyMode:
    Type: String
    Default: standalone
    AllowedValues: [standalone, cluster, sharded]
    Description: The last two are for a Redis Cluster client, and give the proxy --cluster or --sharded. See docs/shards.md.
  PasswordArn:
    Type: String
    Description: The output Password of ecs.yaml
  TlsCaArn:
    Type: String
    Default: ""
    Description: The parameter TlsCaArn of ecs.yaml, if the nodes use TLS
  ExecutionRoleArn:
    Type: String
    Description: A role that may pull both images, write logs and read those secrets

Conditions:
  HasTls: !Not [!Equals [!Ref TlsCaArn, ""]]
  IsStandalone: !Equals [!Ref ProxyMode, standalone]

Resources:
  Logs:
    Type: AWS::Logs::LogGroup
    Properties:
      RetentionInDays: 30

  AppTask:
    Type: AWS::ECS::TaskDefinition
    Properties:
      Family: !Ref AWS::StackName
      RequiresCompatibilities: [FARGATE]
      NetworkMode: awsvpc
      Cpu: "512"
      Memory: "1024"
      ExecutionRoleArn: !Ref ExecutionRoleArn
      ContainerDefinitions:
        # It has no health check, so that the application also starts while the cluster is down.
        - Name: limitd-proxy
          Image: !Ref Image
          Command: [proxy, --addr, !Ref Address, !If [IsStandalone, !Ref "AWS::NoValue", !Sub "--${ProxyMode}"]]
          Secrets:
            - !If [HasTls, {Name: LIMITD_CACERT, ValueFrom: !Ref TlsCaArn}, !Ref "AWS::NoValue"]
          MemoryReservation: 64
          RestartPolicy: {Enabled: true, RestartAttemptPeriod: 60}
          LogConfiguration:
            LogDriver: awslogs
            Options:
              awslogs-group: !Ref Logs
              awslogs-region: !Ref AWS::Region
              awslogs-stream-prefix: proxy
              mode: non-blocking
        - Name: app
          Image: !Ref AppImage
          # The proxy starts before the application, and stops after it.
          DependsOn: [{ContainerName: limitd-proxy, Condition: START}]
          Environment:
            - {Name: REDIS_HOST, Value: 127.0.0.1}
            - {Name: REDIS_PORT, Value: "6380"}
          Secrets:
            - {Name: REDIS_PASSWORD, ValueFrom: !Ref PasswordArn}
          LogConfiguration:
            LogDriver: awslogs
            Options:
              awslogs-group: !Ref Logs
              awslogs-region: !Ref AWS::Region
              awslogs-stream-prefix: app
