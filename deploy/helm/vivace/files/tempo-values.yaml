# What became of the values of Tempo's charts that the schema does not have. The first row whose `key` matches the whole path applies.
#   to        the value is moved there; ${1} is the first group of `key`
#   ignored   it has no effect, and the install notes say why
#   refused   the render fails with this advice, because ignoring it would lose something
#   stock     Tempo's default, which is ignored silently. Without it: what is empty or has `enabled: false`
- {key: 'extraLabels', to: global.commonLabels}
- {key: 'tempo\.streamOverHttpEnabled', to: streamOverHTTPEnabled}
- {key: 'tempo\.authEnabled', to: tempo.multitenancyEnabled}
- {key: 'queryFrontend\.mcp_server', to: mcp}
- {key: '(\w+)\.walEmptyDir', to: '${1}.emptyDir'}
- {key: '(\w+)\.statefulStrategy', to: '${1}.strategy', stock: {rollingUpdate: {partition: 0}}}
- {key: '(\w+)\.autoscaling\.hpa', to: '${1}.autoscaling'}

- {key: '(tempo\.)?revisionHistoryLimit', ignored: Kubernetes' default of 10 applies, stock: 10}
- {key: 'search|tempo\.searchEnabled', ignored: search is always on}
- {key: 'tests', ignored: '`helm test` always works, and `vulture.enabled` checks for lost traces'}
- {key: 'rbac', ignored: the pods do not call the Kubernetes API}
- {key: 'rollout_operator|liveStore\.zoneAwareReplication\.maxUnavailable', ignored: zones roll one after the other without an operator}
- {key: 'querier\.(maxSurge|rollingUpdate)', ignored: 'new pods start first, unless `querier.strategy` says otherwise'}
- {key: '\w+\.(appProtocol|serviceDiscovery)|tempo\.memberlist', ignored: 'each port has an appProtocol, and headless Services take no values'}
- {key: 'service\.protocol', ignored: the Service has the TCP and UDP ports of the receivers, stock: TCP}
- {key: '\w+\.(ports|extraPorts)|service\.targetPort|\w+\.service\.(httpMetricsPort|grpcPort)', ignored: 'ports follow `server` and `traces`'}
- {key: '(distributor|querier|queryFrontend|compactor)\.persistence', ignored: that component keeps nothing on its disk}
- {key: '\w+\.persistence\.enableStatefulSetRecreationForSizeChange', ignored: an upgrade that changes a volume's size says what to do}
- {key: '\w+\.persistence\.inMemory', ignored: 'for a disk in memory, set `emptyDir: {medium: Memory}` in that component'}
- {key: '\w+\.persistentVolumeClaimRetentionPolicy', ignored: 'claims are kept, unless `persistence.enableStatefulSetAutoDeletePVC` is set in that component'}
- {key: 'memcached(Bloom|ParquetFooter|FrontendSearch)', ignored: 'one memcached serves all roles; size it with `memcached.replicas` and `memcached.allocatedMemory`'}
- {key: 'memcached\.(host|service|consistentHash)', ignored: 'name an external cache in `cache`'}
- {key: 'memcachedExporter', ignored: 'add an exporter with `memcached.extraContainers`'}
- {key: '(metaMonitoring\.)?serviceMonitor\.(namespace|namespaceSelector)|prometheusRule\.namespace', ignored: the object is in the release's namespace}
- {key: '(metaMonitoring\.)?serviceMonitor\.scheme', ignored: it follows the server's TLS settings, stock: http}
- {key: 'enterprise[A-Z]\w+|license|tokengenJob|adminApi|provisioner|kubectlImage', ignored: they belong to Grafana Enterprise Traces}

- {key: 'enterprise', refused: 'Grafana Enterprise Traces is not supported. For tokens and access policies, set `gateway.auth.modes: [token]`'}
- {key: 'gateway\.nginxConfig\.(ssl|tlsSecretName)', refused: 'end TLS in `gateway.ingress.tls`, or set `server.http_tls_config`'}
- {key: 'gateway\.nginxConfig\.\w+Snippet', refused: 'the gateway is not nginx. Put such rules in `gateway.ingress.annotations`, or drop them'}
- {key: 'gateway\.(verboseLogging|nginxConfig\.\w+)', ignored: the gateway is not nginx}
- {key: 'tempo\.updateStrategy', refused: 'use `defaults.strategy: {type: OnDelete}`, or drop it', stock: RollingUpdate}
- {key: '\w+\.lifecycle', refused: 'the image has no shell. To serve on after SIGTERM, set `shutdownDelaySeconds` in that component'}
- {key: '\w+\.dnsConfigOverides', refused: 'move its `dnsConfig` one level up'}
- {key: '\w+\.autoscaling\.keda', refused: 'put the ScaledObject in `extraObjects`'}
- {key: 'ingress', refused: 'use `gateway.ingress`, with `gateway.enabled`, and make each host `{host: NAME}`'}
- {key: '\w+\.securityContext', refused: 'use `podSecurityContext` or `containerSecurityContext` in that component, or drop it'}
- {key: '(\w+\.)?route', refused: 'put the route in `extraObjects`'}
- {key: '\w+\.service\.(additionalPorts|grpcNodePort)', refused: 'the Service has the gRPC and OTLP ports. For others, or a fixed node port, put a Service in `extraObjects`'}
- {key: 'prometheusRule\.groups', refused: '`prometheusRule.enabled` installs the alerts of Vivace. Put a PrometheusRule with your own in `extraObjects`'}
- {key: 'metaMonitoring\.grafanaAgent', refused: 'set `serviceMonitor.enabled`, and install the agent as a release of its own'}
- {key: 'networkPolicy\.(ingress|allowExternal)', refused: 'list who may connect in `networkPolicy.clients`', stock: true}
- {key: 'networkPolicy\.explicitNamespacesSelector', refused: 'make it the `namespaceSelector` of an entry in `networkPolicy.clients`'}
- {key: 'networkPolicy\.egress', refused: 'put its `to` and `ports` in an entry of `networkPolicy.extraEgress`'}
- {key: 'tempo-distributed|tempo\.tempo', refused: 'these are the values of a parent chart. Pass what is below the top key, or make this chart its dependency with that key as the `alias`'}
