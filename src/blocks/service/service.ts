import type { Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { reportTrouble } from '../core/monitor.ts'
import { logMalformed } from '../core/rows/parse-row.ts'
import { checkOnTrouble, type OnTrouble } from '../core/trouble.ts'
import { Balancer } from './balancer.ts'
import { breakerReporter } from './breaker-rows.ts'
import { Caller } from './caller.ts'
import { Instances } from './instances.ts'
import { CallFigures } from './policy/call-figures.ts'
import { Registration } from './registration.ts'
import type { ServiceRequest } from './request.ts'
import { describedUrl, type Instance, instancesRange, readInstance } from './service-rows.ts'

export interface RegisterOptions {
  /** Where others reach this process: `http://` or `https://`, with a path before all others if there is one. It must not contain credentials. */
  readonly url: string
}

export interface ServiceOptions {
  /** Told when calls by this process are not as usual: many more or fewer come, they take longer, or more of them fail. `webhook(url)` tells an administrator. */
  readonly onTrouble?: OnTrouble
}

const serviceNames: Names<ServiceOptions> = { onTrouble: true }
const registerNames: Names<RegisterOptions> = { url: 'give the address, for example "http://127.0.0.1:3000"' }

/**
 * Processes that serve the same, found by their name.
 *
 * ```ts
 * await using me = await dure.service('orders').register({ url: 'http://127.0.0.1:3000' })
 * const payments = dure.service('payments')
 * const response = await payments.fetch('/charge', { method: 'POST', body, idempotencyKey: order.id })
 * ```
 *
 * Guarantee: an instance that has died or is cut off is called no more by who cannot reach it, and is gone for all after 10 seconds. A request that
 * may have had its effect is sent again only if it may have it twice, or has an idempotency key.
 */
export class Service {
  readonly name: string
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #onTrouble: OnTrouble | undefined
  readonly #figures = new CallFigures()
  #caller: Caller | undefined

  constructor(context: BlockContext, session: ClaimSession, name: string, options: ServiceOptions = {}) {
    checkResourceName('service', name)
    checkOptionNames(context, options, { call: 'dure.service', names: serviceNames })
    checkOnTrouble(options.onTrouble)
    this.#onTrouble = options.onTrouble
    this.name = name
    this.#context = context
    this.#session = session
  }

  /** Lists this process until it is disposed, dies or is cut off. Dispose it before the server stops: then nobody calls in vain. */
  async register(options: RegisterOptions): Promise<AsyncDisposable> {
    checkOptionNames(this.#context, options, { call: 'service.register', names: registerNames })
    const { runtime } = this.#context
    const registration = new Registration(this.#context, this.#session, this.name, {
      id: runtime.random.id().toString(36),
      url: checkedUrl(options.url),
      by: runtime.name ?? '',
      since: runtime.clock.wallMs(),
    })
    await registration.listed
    return registration
  }

  /**
   * As the `fetch` that everybody knows, with a path in place of an address. It can be passed on: `hc<Payments>('/', { fetch: payments.fetch })`.
   *
   * Errors: `unavailable` when nobody serves or can be reached, `timeout`, `overloaded` when 100 calls are under way and 100 wait. Their `outcome` says
   * whether the request may have had its effect. An answer is an answer, whatever its status.
   */
  readonly fetch = async (input: string | URL | Request, init: ServiceRequest = {}): Promise<Response> => {
    this.#caller ??= this.#newCaller()
    const call = this.#caller.fetch(input, init)
    return this.#onTrouble === undefined ? call : this.#measure(call)
  }

  #newCaller(): Caller {
    const report = breakerReporter(this.#context, `service ${this.name}`)
    return new Caller(this.#context, this.name, {
      instances: new Instances(this.#context, this.name),
      balancer: new Balancer(this.#context.runtime, (instance, route, state) => {
        const by = this.#context.runtime.name ?? ''
        const now = state === 'gone' ? ({ state: 'closed', isGone: true } as const) : { state }
        void report({ service: this.name, url: instance.url, route, ...now, by }, instance.id)
      }),
    })
  }

  async #measure(call: Promise<Response>): Promise<Response> {
    const { clock } = this.#context.runtime
    const beganMs = clock.monotonicMs()
    let hasFailed = false
    try {
      const response = await call
      hasFailed = response.status >= 500
      return response
    } catch (error) {
      // What its caller gave up ends with the reason of that caller.
      hasFailed = error instanceof DureError
      throw error
    } finally {
      const nowMs = clock.monotonicMs()
      for (const error of this.#figures.add(nowMs, nowMs - beganMs, hasFailed)) {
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

  /** Who serves now. */
  async instances(options?: CallOptions): Promise<readonly Instance[]> {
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
      refuseArgument(found, 'give an address at which others reach this process')
    }
    if ((protocol === 'http:' || protocol === 'https:') && search === '' && hash === '') return url
  }
  return refuseArgument(found, 'give an address such as "http://127.0.0.1:3000"')
}
