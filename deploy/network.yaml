AWSTemplateFormatVersion: "2010-09-09"
Description: A private network in three zones for a Klamm cluster, its security groups and its bootstrap address.

# There is no way to or from the internet. Hosts reach AWS and the packages of Amazon Linux through endpoints.

Parameters:
  ClusterName:
    Type: String
    AllowedPattern: "[a-z][a-z0-9-]{0,18}[a-z0-9]"
    Description: The same name in all stacks of a cluster.
  Runtime:
    Type: String
    AllowedValues: [ec2, ecs]
    Default: ec2
    Description: Whether brokers are systemd services or ECS tasks. The same in all stacks of a cluster.
  VpcCidr:
    Type: String
    Default: 10.92.0.0/16
    AllowedPattern: '(\d{1,3}\.){3}\d{1,3}/(1[6-9]|2[0-2])'
    Description: Addresses of the VPC. The brokers' subnets take the first three /24; the rest is free for clients.
  ClientCidr:
    Type: String
    Default: ""
    AllowedPattern: '((\d{1,3}\.){3}\d{1,3}/([89]|[12]\d|3[0-2]))?'
    Description: Addresses of the clients, for example in a peered VPC. Empty for the whole of this VPC.
  ZoneA:
    Type: String
    Default: ""
    Description: The zone of the first subnet, such as eu-west-1a. Set all three or none. They cannot change later.
  ZoneB:
    Type: String
    Default: ""
    Description: The zone of the second subnet.
  ZoneC:
    Type: String
    Default: ""
    Description: The zone of the third subnet. In a region with two zones, the same as ZoneA.
  RegistryCidr:
    Type: String
    Default: ""
    AllowedPattern: '((\d{1,3}\.){3}\d{1,3}/([12]?\d|3[0-2]))?'
    Description: Addresses of a schema registry that brokers may connect to. Empty for none.
  RegistryPort:
    Type: Number
    Default: 8081
    MinValue: 1
    MaxValue: 65535
    Description: The port of that registry.
  IdentityProviderCidr:
    Type: String
    Default: ""
    AllowedPattern: '((\d{1,3}\.){3}\d{1,3}/([12]?\d|3[0-2]))?'
    Description: Addresses of an OAuth identity provider from which brokers may fetch keys. Empty for none.
  IdentityProviderPort:
    Type: Number
    Default: 443
    MinValue: 1
    MaxValue: 65535
    Description: The port of that provider.
  S3PrefixList:
    Type: String
    AllowedPattern: pl-[0-9a-f]+
    Description: Id of the prefix list com.amazonaws.REGION.s3, which AWS manages.

Conditions:
  IsEcs: !Equals [!Ref Runtime, ecs]
  HasClientCidr: !Not [!Equals [!Ref ClientCidr, ""]]
  HasZones: !Not [!Equals [!Ref ZoneA, ""]]
  # A load balancer or an endpoint has at most one subnet in a zone.
  HasTwoZones: !And [!Condition HasZones, !Equals [!Ref ZoneA, !Ref ZoneC]]
  HasRegistry: !Not [!Equals [!Ref RegistryCidr, ""]]
  # A group cannot have the same rule twice.
  NeedsIdentityProviderRule: !And
    - !Not [!Equals [!Ref IdentityProviderCidr, ""]]
    - !Not
      - !And
        - !Equals [!Ref IdentityProviderCidr, !Ref RegistryCidr]
        - !Equals [!Ref IdentityProviderPort, !Ref RegistryPort]

Resources:
  Vpc:
    Type: AWS::EC2::VPC
    Properties:
      CidrBlock: !Ref VpcCidr
      EnableDnsHostnames: true
      EnableDnsSupport: true
      Tags:
        - {Key: Name, Value: !Sub "klamm-${ClusterName}"}

  Routes:
    Type: AWS::EC2::RouteTable
    Properties:
      VpcId: !Ref Vpc

  SubnetA:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !If [HasZones, !Ref ZoneA, !Select [0, !GetAZs ""]]
      CidrBlock: !Select [0, !Cidr [!Ref VpcCidr, 3, 8]]

  RoutesA:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties:
      SubnetId: !Ref SubnetA
      RouteTableId: !Ref Routes

  SubnetB:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !If [HasZones, !Ref ZoneB, !Select [1, !GetAZs ""]]
      CidrBlock: !Select [1, !Cidr [!Ref VpcCidr, 3, 8]]

  RoutesB:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties:
      SubnetId: !Ref SubnetB
      RouteTableId: !Ref Routes

  SubnetC:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !If [HasZones, !Ref ZoneC, !Select [2, !GetAZs ""]]
      CidrBlock: !Select [2, !Cidr [!Ref VpcCidr, 3, 8]]

  RoutesC:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties:
      SubnetId: !Ref SubnetC
      RouteTableId: !Ref Routes

  # Every group has an outgoing rule of its own, because a group without one may connect to all addresses.
  BrokerGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Klamm brokers
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - Description: Clients
          CidrIp: !If [HasClientCidr, !Ref ClientCidr, !Ref VpcCidr]
          IpProtocol: tcp
          FromPort: 9092
          ToPort: 9092
      SecurityGroupEgress:
        - {Description: S3, DestinationPrefixListId: !Ref S3PrefixList, IpProtocol: tcp, FromPort: 443, ToPort: 443}
        - {Description: Endpoints, CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 443, ToPort: 443}
        - {Description: Other brokers, CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 9192, ToPort: 9192}
        - {Description: Replays, CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 9092, ToPort: 9092}
        - {Description: Admin ports, CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 9644, ToPort: 9644}
        - !If
          - HasRegistry
          - Description: Schema registry
            CidrIp: !Ref RegistryCidr
            IpProtocol: tcp
            FromPort: !Ref RegistryPort
            ToPort: !Ref RegistryPort
          - !Ref AWS::NoValue
        - !If
          - NeedsIdentityProviderRule
          - Description: Identity provider
            CidrIp: !Ref IdentityProviderCidr
            IpProtocol: tcp
            FromPort: !Ref IdentityProviderPort
            ToPort: !Ref IdentityProviderPort
          - !Ref AWS::NoValue

  # Without an authorizer, its members may do everything to the cluster.
  AdminGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Operators and monitoring, which may use the admin ports of Klamm
      VpcId: !Ref Vpc
      SecurityGroupEgress:
        - {DestinationSecurityGroupId: !Ref BrokerGroup, IpProtocol: tcp, FromPort: 9644, ToPort: 9644}

  BootstrapGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Bootstrap address of Klamm
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - Description: Clients
          CidrIp: !If [HasClientCidr, !Ref ClientCidr, !Ref VpcCidr]
          IpProtocol: tcp
          FromPort: 9092
          ToPort: 9092
      SecurityGroupEgress:
        - {DestinationSecurityGroupId: !Ref BrokerGroup, IpProtocol: tcp, FromPort: 9092, ToPort: 9092}
        - {DestinationSecurityGroupId: !Ref BrokerGroup, IpProtocol: tcp, FromPort: 9644, ToPort: 9644}

  # Private DNS sends everything in the VPC to these endpoints, so clients need them, too.
  EndpointGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Endpoints of AWS services
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 443, ToPort: 443}
      SecurityGroupEgress:
        - {Description: Nothing, CidrIp: 127.0.0.1/32, IpProtocol: "-1"}

  PeersFromBrokers:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      Description: Replication
      GroupId: !Ref BrokerGroup
      SourceSecurityGroupId: !Ref BrokerGroup
      IpProtocol: tcp
      FromPort: 9192
      ToPort: 9192

  ClientsFromBrokers:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      Description: Replays
      GroupId: !Ref BrokerGroup
      SourceSecurityGroupId: !Ref BrokerGroup
      IpProtocol: tcp
      FromPort: 9092
      ToPort: 9092

  ClientsFromBootstrap:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      Description: First connections
      GroupId: !Ref BrokerGroup
      SourceSecurityGroupId: !Ref BootstrapGroup
      IpProtocol: tcp
      FromPort: 9092
      ToPort: 9092

  AdminFromBrokers:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      Description: Commands that ask every broker
      GroupId: !Ref BrokerGroup
      SourceSecurityGroupId: !Ref BrokerGroup
      IpProtocol: tcp
      FromPort: 9644
      ToPort: 9644

  AdminFromBootstrap:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      Description: Health checks
      GroupId: !Ref BrokerGroup
      SourceSecurityGroupId: !Ref BootstrapGroup
      IpProtocol: tcp
      FromPort: 9644
      ToPort: 9644

  AdminFromOperators:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      Description: Operators and monitoring
      GroupId: !Ref BrokerGroup
      SourceSecurityGroupId: !Ref AdminGroup
      IpProtocol: tcp
      FromPort: 9644
      ToPort: 9644

  # Only for the first connection of a client. After that it uses the brokers' own addresses.
  Bootstrap:
    Type: AWS::ElasticLoadBalancingV2::LoadBalancer
    Properties:
      Type: network
      Scheme: internal
      Subnets: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroups: [!Ref BootstrapGroup]
      LoadBalancerAttributes:
        # A zone may have only one broker.
        - {Key: load_balancing.cross_zone.enabled, Value: "true"}

  Targets:
    Type: AWS::ElasticLoadBalancingV2::TargetGroup
    Properties:
      VpcId: !Ref Vpc
      Protocol: TCP
      Port: 9092
      HealthCheckProtocol: HTTP
      HealthCheckPort: "9644"
      HealthCheckPath: /health/ready
      HealthCheckIntervalSeconds: 10
      HealthyThresholdCount: 2
      UnhealthyThresholdCount: 2
      TargetGroupAttributes:
        # Auto Scaling waits this long before it starts the termination hook.
        - {Key: deregistration_delay.timeout_seconds, Value: "10"}

  Listener:
    Type: AWS::ElasticLoadBalancingV2::Listener
    Properties:
      LoadBalancerArn: !Ref Bootstrap
      Protocol: TCP
      Port: 9092
      DefaultActions:
        - {Type: forward, TargetGroupArn: !Ref Targets}

  S3Endpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.s3
      VpcEndpointType: Gateway
      VpcId: !Ref Vpc
      RouteTableIds: [!Ref Routes]

  Ec2Endpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ec2
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  AutoScalingEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.autoscaling
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  SecretsEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.secretsmanager
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  SsmEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ssm
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  SsmMessagesEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ssmmessages
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  LogsEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.logs
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  MonitoringEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.monitoring
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcsEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: IsEcs
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecs
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcsAgentEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: IsEcs
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecs-agent
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcsTelemetryEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: IsEcs
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecs-telemetry
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcrApiEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: IsEcs
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecr.api
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcrDockerEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: IsEcs
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecr.dkr
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

Outputs:
  Bootstrap:
    Description: The value of bootstrap.servers for clients.
    Value: !Sub ${Bootstrap.DNSName}:9092
    Export:
      Name: !Sub ${ClusterName}-bootstrap
  Vpc:
    Value: !Ref Vpc
    Export:
      Name: !Sub ${ClusterName}-vpc
  Routes:
    Description: The brokers' route table. Add routes to peered networks here.
    Value: !Ref Routes
    Export:
      Name: !Sub ${ClusterName}-routes
  SubnetA:
    Value: !Ref SubnetA
    Export:
      Name: !Sub ${ClusterName}-subnet-a
  SubnetB:
    Value: !Ref SubnetB
    Export:
      Name: !Sub ${ClusterName}-subnet-b
  SubnetC:
    Value: !Ref SubnetC
    Export:
      Name: !Sub ${ClusterName}-subnet-c
  BrokerGroup:
    Value: !Ref BrokerGroup
    Export:
      Name: !Sub ${ClusterName}-broker-group
  AdminGroup:
    Description: The security group for machines that may use the admin ports.
    Value: !Ref AdminGroup
    Export:
      Name: !Sub ${ClusterName}-admin-group
  Targets:
    Value: !Ref Targets
    Export:
      Name: !Sub ${ClusterName}-targets
