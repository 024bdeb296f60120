import type * as Driver from '@platformatic/kafka'
import { DureError } from '../../foundation/errors.ts'
import { ownIo } from '../../tracing/own-io.ts'
import { type FetchResponse, parseFetchResponse } from './fetch-response.ts'
import { type KafkaOptions, refuseClearPassword } from './options.ts'

export type KafkaPackage = typeof Driver
export type Broker = Driver.Broker

/** Includes TLS and SASL, which are slow on a broker that has just started. The Java client waits as long. */
const CONNECT_TIMEOUT_MS = 10_000
/** Proxies and NAT gateways drop idle connections without notice, some after a minute. This closes them first. */
const IDLE_MS = 30_000

/** The requests that Dure sends, each in the newest version that it knows. Older versions take the same arguments. */
const NEWEST = {
  metadata: 12,
  initProducerId: 5,
  produce: 11,
  fetch: 17,
  listOffsets: 9,
  offsetForLeaderEpoch: 4,
  createTopics: 7,
  deleteRecords: 2,
  describeConfigs: 4,
} as const

type Name = keyof typeof NEWEST
type Api<Of extends Name> = KafkaPackage[`${Of}V${(typeof NEWEST)[Of]}` & keyof KafkaPackage] extends {
  readonly api: Driver.API<infer Args, infer Response>
}
  ? {
      readonly args: Args
      readonly response: Of extends 'fetch' ? FetchResponse : Exclude<Response, boolean>
    }
  : never

/** An open connection to one broker. */
export interface Link {
  /** The version in which a request is sent. */
  version(name: Name): number
  /** Resolves to the response even if it has error codes, because each applies to only one topic or partition. */
  request<Of extends Name>(name: Of, ...args: Api<Of>['args']): Promise<Api<Of>['response']>
}

export const addressOf = ({ host, port }: Broker): string => `${host}:${port}`

/**
 * One connection to each broker, opened on demand. A broker handles a connection's requests in order, so requests that
 * wait (for replication, or for new events) need their own `Connections`.
 */
export class Connections {
  readonly #driver: KafkaPackage
  readonly #pool: Driver.ConnectionPool
  /** Versions are negotiated for each connection, because a restarted broker may run another release. */
  readonly #links = new WeakMap<Driver.Connection, Promise<Link>>()
  /** When each broker's quota allows the next request, by address. */
  readonly #throttledUntilMs = new Map<string, number>()
  readonly #options: KafkaOptions
  readonly #sleep: (delayMs: number) => Promise<void>

  constructor(
    driver: KafkaPackage,
    options: KafkaOptions,
    requestTimeout: number,
    sleep: (delayMs: number) => Promise<void>,
  ) {
    const { tls, sasl } = options
    this.#options = options
    this.#sleep = sleep
    this.#driver = driver
    this.#pool = new driver.ConnectionPool('dure', {
      requestTimeout,
      connectTimeout: CONNECT_TIMEOUT_MS,
      connectionsMaxIdle: IDLE_MS,
      ...(tls && { tls }),
      ...(sasl && { sasl }),
    })
  }

  /** A rejection proves that the caller's request was not sent. */
  async to(broker: Broker): Promise<Link> {
    // A seed on loopback may name brokers elsewhere.
    refuseClearPassword(this.#options, [addressOf(broker)])
    // A broker does not read from a connection that it throttles (KIP-219), so an earlier request could time out.
    const throttledMs = (this.#throttledUntilMs.get(addressOf(broker)) ?? 0) - performance.now()
    if (throttledMs > 0) await this.#sleep(throttledMs)
    const connection = await ownIo(() => this.#pool.get(broker))
    return this.#links.getOrInsertComputed(connection, () => this.#negotiate(connection, addressOf(broker)))
  }

  /** See `EventLog.wasThrottled`. */
  wasThrottled(withinMs: number): boolean {
    return Math.max(...this.#throttledUntilMs.values()) > performance.now() - withinMs
  }

  /** Fails the requests in flight, and does not wait for a broker that is unreachable. */
  async close(): Promise<void> {
    const sockets = [...this.#pool].map(([, { socket }]) => socket)
    const closed = this.#pool.close()
    for (const socket of sockets) socket.destroy()
    await closed
  }

  async #negotiate(connection: Driver.Connection, address: string): Promise<Link> {
    const { apiKeys } = await this.#driver.apiVersionsV1.api
      .async(connection, '', '')
      .catch((error: unknown) => {
        this.#links.delete(connection)
        throw error
      })
    const apis = this.#driver as unknown as Record<
      string,
      { readonly api: Driver.API<unknown[], never> } | undefined
    >
    const apiOf = (name: Name): Driver.API<unknown[], never> => {
      const { key } = apis[`${name}V${NEWEST[name]}`]!.api
      const { minVersion = 0, maxVersion = -1 } = apiKeys.find(({ apiKey }) => apiKey === key) ?? {}
      const found = apis[`${name}V${Math.min(maxVersion, NEWEST[name])}`]?.api
      if (found !== undefined && found.version >= minVersion) return found
      const message = `the Kafka broker at ${connection.host}:${connection.port} supports no version of the request ${name} that Dure knows`
      throw new DureError('unsupported', `${message}: use Kafka 3.5 to 4.x`)
    }
    const fetching = withParser(connection, (_id, _key, version, reader) =>
      parseFetchResponse(this.#driver, version, reader),
    )
    return {
      version: (name) => apiOf(name).version,
      request: async (name, ...args) => {
        const response = await apiOf(name)
          .async(name === 'fetch' ? fetching : connection, ...(args as unknown[]))
          .catch((error: { readonly response?: never }) => error.response ?? Promise.reject(error))
        const { throttleTimeMs = 0 } = response as { readonly throttleTimeMs?: number }
        if (throttleTimeMs > 0) this.#throttledUntilMs.set(address, performance.now() + throttleTimeMs)
        return response
      },
    }
  }
}

/** Returns a connection for the driver's protocol functions, which replaces their parser of responses. */
function withParser(
  connection: Driver.Connection,
  parse: Driver.ResponseParser<FetchResponse>,
): Driver.Connection {
  const send: Driver.Connection['send'] = (key, version, payload, _parse, ...rest) =>
    connection.send(key, version, payload, parse as Driver.ResponseParser<never>, ...rest)
  return { host: connection.host, port: connection.port, send } as Driver.Connection
}
