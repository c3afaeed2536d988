AWSTemplateFormatVersion: "2010-09-09"
Description: Runs the brokers of a Klamm cluster as ECS tasks, on the hosts of zone.yaml with Runtime=ecs.

# The hosts own volumes, settings and drains; the service only runs the binary. There is no capacity provider, because
# its managed draining stops a task before the broker's data has moved. Fargate has neither daemons nor volumes that
# outlive a task.

Parameters:
  ClusterName:
    Type: String
    AllowedPattern: "[a-z][a-z0-9-]{0,18}[a-z0-9]"
    Description: The same name in all stacks of a cluster.
  Version:
    Type: AWS::SSM::Parameter::Value<String>
    Description: /klamm/CLUSTER/version. deploy/roll sets it, so an update of this stack keeps the running version.
  MinimumHealthyPercent:
    Type: Number
    Default: 66
    MinValue: 66
    MaxValue: 99
    Description: 100 * (brokers - 1) / brokers, rounded down, so that a deployment stops one broker at a time.
  Secure:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: Whether clients need TLS, a login and permissions. The same in all stacks of a cluster.
  Listeners:
    Type: String
    Default: PLAINTEXT://0.0.0.0:9092
    Description: >-
      The setting `listeners`. The image sets it in a variable, which wins over the host's settings file. With
      Secure=true, the default stands for SASL_SSL.

Conditions:
  IsSecure: !Equals [!Ref Secure, "true"]
  HasSecureDefault: !And [!Condition IsSecure, !Equals [!Ref Listeners, "PLAINTEXT://0.0.0.0:9092"]]

Resources:
  Cluster:
    Type: AWS::ECS::Cluster
    Properties:
      ClusterName: !Sub klamm-${ClusterName}

  Log:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /klamm/${ClusterName}/brokers
      RetentionInDays: 30

  Task:
    Type: AWS::ECS::TaskDefinition
    Properties:
      Family: !Sub klamm-${ClusterName}
      RequiresCompatibilities: [EC2]
      # Clients have to reach each broker at its own address.
      NetworkMode: host
      TaskRoleArn: {Fn::ImportValue: !Sub "${ClusterName}-task-role"}
      ExecutionRoleArn: {Fn::ImportValue: !Sub "${ClusterName}-execution-role"}
      Volumes:
        - {Name: data, Host: {SourcePath: /var/lib/klamm}}
        - {Name: settings, Host: {SourcePath: /etc/klamm}}
      ContainerDefinitions:
        - Name: klamm
          Image: !Sub
            - ${Images}:${Version}
            - Images: {Fn::ImportValue: !Sub "${ClusterName}-images"}
          Command: [serve, --config, /etc/klamm/server.properties]
          Environment:
            - {Name: KLAMM_LOG_DIRS, Value: /data}
            - {Name: KLAMM_LISTENERS, Value: !If [HasSecureDefault, "SASL_SSL://0.0.0.0:9092", !Ref Listeners]}
          MountPoints:
            - {SourceVolume: data, ContainerPath: /data}
            - {SourceVolume: settings, ContainerPath: /etc/klamm, ReadOnly: true}
          # No limit: the page cache would count towards it.
          MemoryReservation: 512
          ReadonlyRootFilesystem: true
          LinuxParameters:
            Capabilities: {Drop: [ALL]}
          Ulimits:
            - {Name: nofile, SoftLimit: 1000000, HardLimit: 1000000}
          StopTimeout: 60
          # The scheduler stops the next task when this one is healthy. It also restarts a task that stays unhealthy, so
          # start period and retries are the longest that ECS allows.
          HealthCheck:
            Command: !If
              - IsSecure
              - [CMD, /usr/bin/klamm, cluster, health, --self, "--admin=https://127.0.0.1:9644",
                 --client-config=/etc/klamm/loopback.properties]
              - [CMD, /usr/bin/klamm, cluster, health, --self]
            Interval: 30
            Timeout: 10
            Retries: 10
            StartPeriod: 300
          LogConfiguration:
            LogDriver: awslogs
            Options:
              awslogs-group: !Ref Log
              awslogs-region: !Ref AWS::Region
              awslogs-stream-prefix: broker
              # A broker must not wait for CloudWatch.
              mode: non-blocking

  Service:
    Type: AWS::ECS::Service
    Properties:
      ServiceName: broker
      Cluster: !Ref Cluster
      TaskDefinition: !Ref Task
      LaunchType: EC2
      SchedulingStrategy: DAEMON
      DeploymentConfiguration:
        MinimumHealthyPercent: !Ref MinimumHealthyPercent
        MaximumPercent: 100
        # It may not apply to a daemon. deploy/roll does not rely on it.
        DeploymentCircuitBreaker: {Enable: true, Rollback: true}
        Alarms:
          AlarmNames: [{Fn::ImportValue: !Sub "${ClusterName}-unhealthy-alarm"}]
          Enable: true
          Rollback: true
