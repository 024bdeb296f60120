import { checkNames, checkOptions, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkCallOptions } from '../../ports/key-value/validation.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { inFlight, reportTrouble } from '../core/monitor.ts'
import { logMalformed } from '../core/rows/parse-row.ts'
import { checkOnTrouble, type OnTrouble } from '../core/trouble.ts'
import { breakerReporter } from './breaker-rows.ts'
import { InstanceWatcher } from './instance-watcher.ts'
import { LoadBalancer } from './load-balancer.ts'
import { AnomalyDetector } from './policy/anomaly-detector.ts'
import { Bulkhead, type BulkheadOptions } from './policy/bulkhead.ts'
import { Registration } from './registration.ts'
import type { ServiceRequest } from './request.ts'
import { checkNumbers } from './resilience-policy.ts'
import { ServiceClient } from './service-client.ts'
import { describedUrl, type Instance, instancesRange, readInstance } from './service-rows.ts'

export interface RegisterOptions {
  /**
   * The `http://` or `https://` URL at which other processes reach this one. It may include a base path, and must not
   * contain credentials.
   */
  readonly url: string
}

export interface ServiceOptions extends BulkheadOptions {
  /**
   * Called once when this object's calls differ from those of the last hour for 30 seconds: their rate rises by 50% or
   * halves, their latency more than doubles, or their error rate rises by 5 percentage points. Nothing is reported in
   * the first ten minutes, without calls, or for a difference of a few calls. Pass `webhook(url)` to alert an operator.
   */
  readonly onTrouble?: OnTrouble
}

const serviceNames: Names<ServiceOptions> = { concurrency: true, waiting: true, onTrouble: true }
const registerNames: Names<RegisterOptions> = {
  url: 'pass the URL of this process, for example "http://127.0.0.1:3000"',
}

/**
 * Service discovery and client-side load balancing for a named group of processes.
 *
 * ```ts
 * const me = await dure.service('orders').register({ url: 'http://127.0.0.1:3000' })
 * const payments = dure.service('payments')
 * const response = await payments.fetch('/charge', { method: 'POST', body, idempotencyKey: order.id })
 * ```
 *
 * Guarantee: a caller stops calling an instance that it cannot reach, and an instance that has crashed or is
 * partitioned from the store leaves the service registry after 10 seconds. A request that may have taken effect is
 * retried only if its method is idempotent or its caller gave it an idempotency key.
 */
export class Service {
  readonly name: string
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #onTrouble: OnTrouble | undefined
  readonly #anomalies = new AnomalyDetector()
  readonly #bulkhead: Bulkhead
  /** The object whose watch of the instances this one uses, because a watch lasts as long as the store. */
  readonly #shared: Service
  #watcher: InstanceWatcher | undefined
  #client: ServiceClient | undefined

  constructor(
    context: BlockContext,
    session: ClaimSession,
    name: string,
    options: ServiceOptions = {},
    shared?: Service,
  ) {
    checkResourceName('service', name)
    checkOptions('dure.service', options, serviceNames)
    checkOnTrouble(options.onTrouble)
    checkNumbers(options)
    this.#bulkhead = new Bulkhead(options)
    this.#onTrouble = options.onTrouble
    this.#shared = shared ?? this
    this.name = name
    this.#context = context
    this.#session = session
  }

  /**
   * Registers this process as an instance until the result is disposed, the client is closed, or the process crashes or
   * loses its connection to the store. Disposing takes a second, in which callers stop sending. Close the server
   * afterwards. Closing the client waits for that second too. A `url` with credentials is rejected, because every
   * caller could read them.
   */
  async register(options: RegisterOptions): Promise<AsyncDisposable> {
    checkNames('the options of service.register', options, registerNames)
    const { runtime } = this.#context
    const registration = new Registration(this.#context, this.#session, this.name, {
      id: runtime.random.id().toString(36),
      url: checkedUrl(options.url),
      by: runtime.name ?? '',
      since: runtime.clock.wallMs(),
    })
    return registration.whenRegistered()
  }

  /**
   * Like the standard `fetch`, with a path instead of a URL, and with `timeoutMs` (default 5,000) and `idempotencyKey`.
   * Its arguments are captured at the call, and credentials in its URL are sent as basic authentication. It is bound,
   * so it can be passed to a client: `hc<Payments>('/', { fetch: payments.fetch })`.
   *
   * Errors: `unavailable` if no instance is registered or reachable, `timeout`, and `overloaded` beyond `concurrency`
   * and `waiting`. Their `outcome` says whether the request may have taken effect. An HTTP error
   * status is returned as a response, not thrown.
   */
  readonly fetch = async (input: string | URL | Request, init: ServiceRequest = {}): Promise<Response> => {
    this.#client ??= this.#createClient()
    const call = inFlight(this.#context, 'service.fetch', this.#client.fetch(input, init))
    return this.#onTrouble === undefined ? call : this.#measure(call)
  }

  #createClient(): ServiceClient {
    const report = breakerReporter(this.#context, `service ${this.name}`)
    return new ServiceClient(this.#context, this.name, {
      bulkhead: this.#bulkhead,
      instances: (this.#shared.#watcher ??= new InstanceWatcher(this.#context, this.name)),
      balancer: new LoadBalancer(this.#context.runtime, (instance, route, state) => {
        const by = this.#context.runtime.name ?? ''
        const now = state === 'gone' ? ({ state: 'closed', isGone: true } as const) : { state }
        void report({ service: this.name, url: instance.url, route, ...now, by }, instance.id)
      }),
    })
  }

  async #measure(call: Promise<Response>): Promise<Response> {
    const { clock } = this.#context.runtime
    const startMs = clock.monotonicMs()
    let hasFailed = false
    try {
      const response = await call
      hasFailed = response.status >= 500
      return response
    } catch (error) {
      // Only Dure's own errors count as failures. Any other error is the reason with which the caller aborted the call.
      hasFailed = error instanceof DureError
      throw error
    } finally {
      const nowMs = clock.monotonicMs()
      for (const error of this.#anomalies.add(nowMs, nowMs - startMs, hasFailed)) {
        const where = `service ${this.name}`
        reportTrouble(this.#context, this.#onTrouble, {
          kind: 'unusual',
          where,
          error,
          summary: 'unusual calls',
        })
      }
    }
  }

  /** Reads the currently registered instances from the store. */
  async instances(options?: CallOptions): Promise<readonly Instance[]> {
    checkCallOptions('service.instances', options)
    const found: Instance[] = []
    for await (const { key, value } of this.#context.store.range(instancesRange(this.name), options)) {
      try {
        found.push(readInstance(key, value))
      } catch (error) {
        logMalformed(this.#context, `service ${this.name}`)(error)
      }
    }
    return found
  }
}

/** Throws `invalid` for a URL that `register` does not accept. */
export function checkedUrl(url: unknown): string {
  const found = `url is ${describedUrl(url)}`
  if (typeof url === 'string' && URL.canParse(url)) {
    const { protocol, search, hash, hostname, username, password } = new URL(url)
    if (username !== '' || password !== '') {
      refuseArgument(
        found,
        'remove the credentials, which every caller could read; send an authorization header',
      )
    }
    if (hostname === '0.0.0.0' || hostname === '[::]') {
      refuseArgument(found, 'use an address at which other processes can reach this one')
    }
    if ((protocol === 'http:' || protocol === 'https:') && search === '' && hash === '') return url
  }
  return refuseArgument(found, 'use a URL such as "http://127.0.0.1:3000"')
}
