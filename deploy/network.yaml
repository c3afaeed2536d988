AWSTemplateFormatVersion: "2010-09-09"
Description: The security groups and the bootstrap address of a Klamm cluster, in an existing or a new private network.

# A new network has no way to or from the internet: hosts reach AWS and the packages of Amazon Linux through endpoints.
# An existing one gets no endpoints or routes, because these would also affect everything else in it.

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
  Secure:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: Whether clients need TLS, a login and permissions. The same in all stacks of a cluster.
  Domain:
    Type: String
    Default: ""
    AllowedPattern: '(([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)+[a-z]+)?'
    Description: The domain of names.yaml. Empty if clients use the brokers' addresses.
  VpcId:
    Type: String
    Default: ""
    AllowedPattern: (vpc-[0-9a-f]+)?
    Description: An existing VPC. Empty for a new one. It cannot change later.
  SubnetIds:
    Type: String
    Default: ""
    AllowedPattern: (subnet-[0-9a-f]+(,subnet-[0-9a-f]+){2})?
    Description: Three subnets of VpcId in three zones, separated by commas. They cannot change later.
  SecurityGroupIds:
    Type: String
    Default: ""
    AllowedPattern: (sg-[0-9a-f]+(,sg-[0-9a-f]+){0,3})?
    Description: Up to four security groups of VpcId, separated by commas. Brokers and load balancer get them, too.
  VpcCidr:
    Type: String
    Default: 10.92.0.0/16
    AllowedPattern: '(\d{1,3}\.){3}\d{1,3}/(1[6-9]|2[0-8])'
    Description: >-
      Addresses of a new VPC, at least a /22. The brokers' subnets take the first three /24; the rest is free for
      clients. With VpcId, the block that contains the subnets.
  ServiceCidr:
    Type: String
    Default: ""
    AllowedPattern: '((\d{1,3}\.){3}\d{1,3}/([12]?\d|3[0-2]))?'
    Description: Addresses beyond VpcCidr at which hosts reach the services of AWS, such as 0.0.0.0/0 behind a NAT gateway.
  ClientCidr:
    Type: String
    Default: ""
    AllowedPattern: '((\d{1,3}\.){3}\d{1,3}/([89]|[12]\d|3[0-2]))?'
    Description: Addresses of the clients, for example in a peered VPC. If empty, SecurityGroupIds decide, or else VpcCidr.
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
  OutboundCidr:
    Type: String
    Default: ""
    AllowedPattern: '((\d{1,3}\.){3}\d{1,3}/([12]?\d|3[0-2]))?'
    Description: Addresses that brokers may connect to on any port, such as a mirror's source or a web service. Empty for none.
  LambdaFunctions:
    Type: String
    Default: ""
    AllowedPattern: '[\w*-]*'
    Description: The functions of this account and region that push delivery may call, such as orders-*. Empty for none.
  GlueEndpoint:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: Whether a new VPC gets an endpoint for Glue, without which brokers cannot register tables or read schemas there.
  ZoneWithoutRoute53:
    Type: String
    AllowedValues: [none, a, b, c]
    Default: none
    Description: The subnet of a new VPC whose zone cannot have an endpoint for a service of another region.
  S3PrefixList:
    Type: String
    AllowedPattern: pl-[0-9a-f]+
    Description: Id of the prefix list com.amazonaws.REGION.s3, which AWS manages.

Conditions:
  IsSecure: !Equals [!Ref Secure, "true"]
  OwnsVpc: !Equals [!Ref VpcId, ""]
  NeedsEcsEndpoints: !And [!Condition OwnsVpc, !Equals [!Ref Runtime, ecs]]
  HasDomain: !Not [!Equals [!Ref Domain, ""]]
  NeedsRoute53Endpoint: !And [!Condition OwnsVpc, !Condition HasDomain]
  IsRegionOfRoute53: !Equals [!Ref AWS::Region, us-east-1]
  LacksRoute53InA: !Equals [!Ref ZoneWithoutRoute53, a]
  LacksRoute53InB: !Equals [!Ref ZoneWithoutRoute53, b]
  LacksRoute53InC: !Or [!Equals [!Ref ZoneWithoutRoute53, c], !Condition HasTwoZones]
  NeedsLambdaEndpoint: !And [!Condition OwnsVpc, !Not [!Equals [!Ref LambdaFunctions, ""]]]
  NeedsGlueEndpoint: !And [!Condition OwnsVpc, !Equals [!Ref GlueEndpoint, "true"]]
  HasGroups: !Not [!Equals [!Ref SecurityGroupIds, ""]]
  HasClientCidr: !Not [!Equals [!Ref ClientCidr, ""]]
  NeedsClientRule: !Or [!Condition HasClientCidr, !Not [!Condition HasGroups]]
  HasOutboundCidr: !Not [!Equals [!Ref OutboundCidr, ""]]
  HasZones: !Not [!Equals [!Ref ZoneA, ""]]
  # A load balancer or an endpoint has at most one subnet in a zone.
  HasTwoZones: !And [!Condition HasZones, !Equals [!Ref ZoneA, !Ref ZoneC]]
  # A group cannot have the same rule twice.
  NeedsServiceRule: !Not [!Or [!Equals [!Ref ServiceCidr, ""], !Equals [!Ref ServiceCidr, !Ref VpcCidr]]]
  NeedsRegistryRule: !And
    - !Not [!Equals [!Ref RegistryCidr, ""]]
    - !Not
      - !And
        - !Or [!Equals [!Ref RegistryCidr, !Ref VpcCidr], !Equals [!Ref RegistryCidr, !Ref ServiceCidr]]
        - !Equals [!Ref RegistryPort, "443"]
  NeedsIdentityProviderRule: !And
    - !Not [!Equals [!Ref IdentityProviderCidr, ""]]
    - !Not
      - !And
        - !Or [!Equals [!Ref IdentityProviderCidr, !Ref VpcCidr], !Equals [!Ref IdentityProviderCidr, !Ref ServiceCidr]]
        - !Equals [!Ref IdentityProviderPort, "443"]
    - !Not
      - !And
        - !Equals [!Ref IdentityProviderCidr, !Ref RegistryCidr]
        - !Equals [!Ref IdentityProviderPort, !Ref RegistryPort]

Resources:
  Vpc:
    Type: AWS::EC2::VPC
    Condition: OwnsVpc
    Properties:
      CidrBlock: !Ref VpcCidr
      EnableDnsHostnames: true
      EnableDnsSupport: true
      Tags:
        - {Key: Name, Value: !Sub "klamm-${ClusterName}"}

  Routes:
    Type: AWS::EC2::RouteTable
    Condition: OwnsVpc
    Properties:
      VpcId: !Ref Vpc

  SubnetA:
    Type: AWS::EC2::Subnet
    Condition: OwnsVpc
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !If [HasZones, !Ref ZoneA, !Select [0, !GetAZs ""]]
      CidrBlock: !Select [0, !Cidr [!Ref VpcCidr, 3, 8]]

  RoutesA:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Condition: OwnsVpc
    Properties:
      SubnetId: !Ref SubnetA
      RouteTableId: !Ref Routes

  SubnetB:
    Type: AWS::EC2::Subnet
    Condition: OwnsVpc
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !If [HasZones, !Ref ZoneB, !Select [1, !GetAZs ""]]
      CidrBlock: !Select [1, !Cidr [!Ref VpcCidr, 3, 8]]

  RoutesB:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Condition: OwnsVpc
    Properties:
      SubnetId: !Ref SubnetB
      RouteTableId: !Ref Routes

  SubnetC:
    Type: AWS::EC2::Subnet
    Condition: OwnsVpc
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !If [HasZones, !Ref ZoneC, !Select [2, !GetAZs ""]]
      CidrBlock: !Select [2, !Cidr [!Ref VpcCidr, 3, 8]]

  RoutesC:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Condition: OwnsVpc
    Properties:
      SubnetId: !Ref SubnetC
      RouteTableId: !Ref Routes

  # Every group has an outgoing rule of its own, because a group without one may connect to all addresses.
  BrokerGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Klamm brokers
      VpcId: !If [OwnsVpc, !Ref Vpc, !Ref VpcId]
      SecurityGroupIngress:
        - !If
          - NeedsClientRule
          - Description: Clients
            CidrIp: !If [HasClientCidr, !Ref ClientCidr, !Ref VpcCidr]
            IpProtocol: tcp
            FromPort: 9092
            ToPort: 9092
          - !Ref AWS::NoValue
      SecurityGroupEgress:
        - {Description: S3, DestinationPrefixListId: !Ref S3PrefixList, IpProtocol: tcp, FromPort: 443, ToPort: 443}
        - {Description: Endpoints, CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 443, ToPort: 443}
        - {Description: Other brokers, CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 9192, ToPort: 9192}
        - {Description: Replays, CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 9092, ToPort: 9092}
        - {Description: Admin ports, CidrIp: !Ref VpcCidr, IpProtocol: tcp, FromPort: 9644, ToPort: 9644}
        - !If
          - NeedsRegistryRule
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
        - !If
          - NeedsServiceRule
          - {Description: Services of AWS, CidrIp: !Ref ServiceCidr, IpProtocol: tcp, FromPort: 443, ToPort: 443}
          - !Ref AWS::NoValue
        - !If
          - HasOutboundCidr
          - {Description: Mirrors and push delivery, CidrIp: !Ref OutboundCidr, IpProtocol: tcp, FromPort: 1, ToPort: 65535}
          - !Ref AWS::NoValue

  # Without an authorizer, its members may do everything to the cluster.
  AdminGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Operators and monitoring, which may use the admin ports of Klamm
      VpcId: !If [OwnsVpc, !Ref Vpc, !Ref VpcId]
      SecurityGroupEgress:
        - {DestinationSecurityGroupId: !Ref BrokerGroup, IpProtocol: tcp, FromPort: 9644, ToPort: 9644}

  BootstrapGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Bootstrap address of Klamm
      VpcId: !If [OwnsVpc, !Ref Vpc, !Ref VpcId]
      SecurityGroupIngress:
        - !If
          - NeedsClientRule
          - Description: Clients
            CidrIp: !If [HasClientCidr, !Ref ClientCidr, !Ref VpcCidr]
            IpProtocol: tcp
            FromPort: 9092
            ToPort: 9092
          - !Ref AWS::NoValue
      SecurityGroupEgress:
        - {DestinationSecurityGroupId: !Ref BrokerGroup, IpProtocol: tcp, FromPort: 9092, ToPort: 9092}
        - {DestinationSecurityGroupId: !Ref BrokerGroup, IpProtocol: tcp, FromPort: 9644, ToPort: 9644}

  # Private DNS sends everything in the VPC to these endpoints, so clients need them, too.
  EndpointGroup:
    Type: AWS::EC2::SecurityGroup
    Condition: OwnsVpc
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
    # The linter tries the empty default of SubnetIds together with a VpcId.
    Metadata:
      cfn-lint: {config: {ignore_checks: [W1033]}}
    Properties:
      Type: network
      Scheme: internal
      Subnets: !If
        - OwnsVpc
        - [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
        - !Split [",", !Ref SubnetIds]
      SecurityGroups: !If [HasGroups, !Split [",", !Sub "${BootstrapGroup},${SecurityGroupIds}"], [!Ref BootstrapGroup]]
      LoadBalancerAttributes:
        # A zone may have only one broker.
        - {Key: load_balancing.cross_zone.enabled, Value: "true"}

  Targets:
    Type: AWS::ElasticLoadBalancingV2::TargetGroup
    Properties:
      VpcId: !If [OwnsVpc, !Ref Vpc, !Ref VpcId]
      Protocol: TCP
      Port: 9092
      HealthCheckProtocol: !If [IsSecure, HTTPS, HTTP]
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
    Condition: OwnsVpc
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.s3
      VpcEndpointType: Gateway
      VpcId: !Ref Vpc
      RouteTableIds: [!Ref Routes]

  Ec2Endpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: OwnsVpc
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ec2
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  AutoScalingEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: OwnsVpc
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.autoscaling
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  SecretsEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: OwnsVpc
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.secretsmanager
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  SsmEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: OwnsVpc
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ssm
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  SsmMessagesEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: OwnsVpc
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ssmmessages
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  LogsEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: OwnsVpc
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.logs
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  MonitoringEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: OwnsVpc
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.monitoring
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcsEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: NeedsEcsEndpoints
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecs
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcsAgentEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: NeedsEcsEndpoints
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecs-agent
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcsTelemetryEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: NeedsEcsEndpoints
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecs-telemetry
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcrApiEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: NeedsEcsEndpoints
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecr.api
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  EcrDockerEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: NeedsEcsEndpoints
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.ecr.dkr
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  # The API of Route 53 is in one region only.
  Route53Endpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: NeedsRoute53Endpoint
    Properties:
      ServiceName: com.amazonaws.route53
      ServiceRegion: !If [IsRegionOfRoute53, !Ref AWS::NoValue, us-east-1]
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds:
        - !If [LacksRoute53InA, !Ref AWS::NoValue, !Ref SubnetA]
        - !If [LacksRoute53InB, !Ref AWS::NoValue, !Ref SubnetB]
        - !If [LacksRoute53InC, !Ref AWS::NoValue, !Ref SubnetC]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  LambdaEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: NeedsLambdaEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.lambda
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

  GlueApiEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: NeedsGlueEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.glue
      VpcEndpointType: Interface
      VpcId: !Ref Vpc
      SubnetIds: [!Ref SubnetA, !Ref SubnetB, !If [HasTwoZones, !Ref AWS::NoValue, !Ref SubnetC]]
      SecurityGroupIds: [!Ref EndpointGroup]
      PrivateDnsEnabled: true

Outputs:
  Bootstrap:
    Description: The value of bootstrap.servers for clients.
    Value: !If [HasDomain, !Sub "${Domain}:9092", !Sub "${Bootstrap.DNSName}:9092"]
    Export:
      Name: !Sub ${ClusterName}-bootstrap
  Vpc:
    Value: !If [OwnsVpc, !Ref Vpc, !Ref VpcId]
    Export:
      Name: !Sub ${ClusterName}-vpc
  Routes:
    Condition: OwnsVpc
    Description: The brokers' route table. Add routes to peered networks here.
    Value: !Ref Routes
    Export:
      Name: !Sub ${ClusterName}-routes
  SubnetA:
    Value: !If [OwnsVpc, !Ref SubnetA, !Select [0, !Split [",", !Ref SubnetIds]]]
    Export:
      Name: !Sub ${ClusterName}-subnet-a
  SubnetB:
    Value: !If [OwnsVpc, !Ref SubnetB, !Select [1, !Split [",", !Ref SubnetIds]]]
    Export:
      Name: !Sub ${ClusterName}-subnet-b
  SubnetC:
    Value: !If [OwnsVpc, !Ref SubnetC, !Select [2, !Split [",", !Ref SubnetIds]]]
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
  BootstrapGroup:
    Value: !Ref BootstrapGroup
    Export:
      Name: !Sub ${ClusterName}-bootstrap-group
  Balancer:
    Value: !Ref Bootstrap
    Export:
      Name: !Sub ${ClusterName}-balancer
  BalancerName:
    Value: !GetAtt Bootstrap.DNSName
    Export:
      Name: !Sub ${ClusterName}-balancer-name
  BalancerZone:
    Value: !GetAtt Bootstrap.CanonicalHostedZoneID
    Export:
      Name: !Sub ${ClusterName}-balancer-zone
