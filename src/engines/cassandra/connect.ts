import { isIP } from 'node:net'
import { type ConnectionOptions, checkServerIdentity } from 'node:tls'
import type { auth, Client } from 'cassandra-driver'
import { readDefaultTtl } from './default-ttl.ts'
import { clearPasswordError, portOf, type Settings } from './options.ts'
import { prepareSchema } from './schema.ts'

export type Driver = Pick<
  typeof import('cassandra-driver'),
  'auth' | 'Client' | 'errors' | 'policies' | 'types'
>

export interface Connection {
  readonly client: Client
  /** The number of replicas from which quorums were formed when the client connected. At least `copies`. */
  readonly replicas: number
  readonly defaultTtlSeconds: number
}

const RECONNECT_MS = 1_000

/** Connects a new client, and prepares the schema. If that fails, nothing is left that keeps the process alive. */
export async function connect(driver: Driver, settings: Settings): Promise<Connection> {
  const { endpoints, dataCenter, password, tls } = settings
  const client = new driver.Client({
    contactPoints: [...endpoints],
    protocolOptions: { port: portOf(endpoints[0]!) },
    policies: {
      // Not the option `localDataCenter`: if that is wrong, the driver leaves a socket open that nothing can close.
      loadBalancing: driver.policies.defaultLoadBalancingPolicy(dataCenter),
      // Turn off the driver's own retries, because they would hide from us that a failed attempt may have written.
      retry: new driver.policies.retry.FallthroughRetryPolicy(),
      reconnection: new driver.policies.reconnection.ConstantReconnectionPolicy(RECONNECT_MS),
    },
    ...(password !== undefined && { authProvider: authProvider(driver, settings) }),
    ...(tls && { sslOptions: tlsOptions(tls, endpoints) }),
  })
  try {
    await client.connect()
    // Without this, the driver would quietly do without the nodes to which it may not log in.
    for (const { address } of client.hosts.values()) {
      const error = clearPasswordError(settings, address)
      if (error !== undefined) throw error
    }
    const replicas = await prepareSchema(client, settings)
    return { client, replicas, defaultTtlSeconds: await readDefaultTtl(client, settings) }
  } catch (error) {
    await client.shutdown()
    throw error
  }
}

/** Checks each node before it sends the password, because a seed on loopback may name nodes elsewhere. */
function authProvider(driver: Driver, settings: Settings): auth.AuthProvider {
  const provider = new driver.auth.PlainTextAuthProvider(settings.username!, settings.password!)
  const create = provider.newAuthenticator.bind(provider)
  provider.newAuthenticator = (endpoint, name) => {
    const authenticator = create(endpoint, name)
    const error = clearPasswordError(settings, endpoint)
    if (error !== undefined) authenticator.initialResponse = (callback) => callback(error)
    return authenticator
  }
  return provider
}

/**
 * The driver resolves host names itself and connects to IP addresses, so Node would compare certificates only with
 * those. Accept the host names that the caller gave as well.
 */
function tlsOptions(tls: ConnectionOptions, endpoints: readonly string[]): ConnectionOptions {
  const options = { rejectUnauthorized: true, ...tls }
  if (tls.servername !== undefined || tls.checkServerIdentity !== undefined) return options
  const hosts = endpoints.map((endpoint) => endpoint.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1'))
  const names = hosts.filter((host) => isIP(host) === 0)
  return {
    ...options,
    checkServerIdentity(address, certificate) {
      const mismatches = [...names, address].map((name) => checkServerIdentity(name, certificate))
      return mismatches.includes(undefined) ? undefined : mismatches[0]
    },
  }
}
