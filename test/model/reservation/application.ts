import * as fc from 'fast-check'
import { Hono } from 'hono'
import { type BlockRuntime, sleep } from '../../../src/blocks/core/block-context.ts'
import { type Holder, holdHeaders } from '../../../src/blocks/reservation/hold-handler.ts'
import type { Reserving } from '../../../src/blocks/reservation/reservations.ts'
import type { Tx } from '../../../src/blocks/transaction/tx.ts'
import type { DureError } from '../../../src/foundation/errors.ts'
import { participant } from '../../../src/integrations/hono.ts'
import { verify } from '../../support/guarantee.ts'
import { ignore } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import type { Process, World } from '../harness/world.ts'
import { type Fault, type Operation, operation, type Reserve } from './generator.ts'
import { type Call, guarantees } from './guarantees.ts'

export const reservations: Feature<null, Operation> = {
  setup: fc.constant(null),
  operation,
  permanentRows: /^$/,
  create: (world) => new ReservationsApplication(world),
}

const SIGN_IN = 'http://sign-in.test/'
const LATENCY_MS = 50
const urlOf = (service: number): string => `http://service-${service}.test/`

interface Body {
  readonly call: number
  readonly part: number
}

/** Makes reservations at three services, which break for a while. The observer runs their handlers. */
class ReservationsApplication implements Application<Operation> {
  readonly #world: World
  readonly #calls: Call[] = []
  readonly #faults = new Map<string, { readonly fault: Fault; readonly untilMs: number }>()
  readonly #holder: Holder<Body>
  readonly #app: Hono

  constructor(world: World) {
    this.#world = world
    const phases = world.observer.keyspace<string[]>('phases')
    const record =
      (phase: string) =>
      async (tx: Tx, { call, part }: Body) => {
        if (this.#calls[call]!.drawn.parts[part]!.isSoldOut) throw new Error('sold out')
        const key = `${call}/${part}`
        tx.put(phases, key, [...((await tx.get(phases, key)).value ?? []), phase])
      }
    this.#holder = { try: record('try'), confirm: record('confirm'), cancel: record('cancel') }
    this.#app = new Hono().post('/', participant(world.observer, this.#holder))
    world.fetch = (...request) => this.#respond(...request)
  }

  async start({ dure }: Process): Promise<void> {
    // This starts the coordinator's worker.
    participant(dure, this.#holder)
  }

  async apply(drawn: Operation): Promise<void> {
    if (drawn.kind === 'reserve') return this.#reserve(drawn)
    this.#faults.set(urlOf(drawn.service), { fault: drawn.fault, untilMs: Date.now() + drawn.durationMs })
  }

  #reserve(drawn: Reserve): void {
    const { producers, workers } = this.#world
    const number = this.#calls.length
    const call: Call = {
      name: `call ${number}`,
      drawn,
      hasRun: false,
      hasMetFault: false,
      holds: new Set(),
      phases: [],
    }
    this.#calls.push(call)
    const startMs = Date.now()
    const end = (outcome: NonNullable<Call['outcome']>): void => {
      if (call.outcome === undefined) this.#world.log(`${call.name} is ${outcome}`)
      call.outcome ??= outcome
      // A worker may close, or its clock may jump past the timeout. Either ends the wait for cancellations.
      if (worker === undefined && call.holds.size > 0) call.leftHoldsAfterMs = Date.now() - startMs
    }
    const worker = workers.filter(({ state }) => state === 'up')[drawn.caller - producers.length]
    worker?.onExit.add(() => end('unknown'))
    const body = async (parts: Reserving): Promise<void> => {
      call.hasRun = true
      for (const [part, { service, use, options }] of drawn.parts.entries()) {
        const tried = parts.try(urlOf(service), { call: number, part }, options)
        if (use !== 'forget') await (use === 'catch' ? tried.catch(ignore) : tried)
      }
      if (drawn.ending === 'throw') throw new Error('changed my mind')
      if (drawn.ending === 'hang') await new Promise(ignore)
    }
    const dure = worker?.dure ?? producers[drawn.caller % producers.length]!
    dure.reserve(drawn.id ?? call.name, body, { timeoutMs: drawn.timeoutMs }).then(
      () => end('confirmed'),
      ({ outcome }: DureError) => end(outcome === 'unknown' ? 'unknown' : 'cancelled'),
    )
  }

  async #respond(
    runtime: BlockRuntime,
    url: string,
    init: RequestInit,
    timeoutMs: number,
  ): Promise<Response> {
    if (url === SIGN_IN) return new Response('<h1>Sign in</h1>')
    await sleep(runtime, LATENCY_MS)
    const broken = this.#faults.get(url)
    const body = JSON.parse(init.body as string) as Body
    const call = this.#calls[body.call]!
    if (broken === undefined || broken.untilMs <= Date.now()) {
      const response = await this.#app.request(url, init)
      const isTry = new Headers(init.headers).get(holdHeaders.phase) === 'try'
      if (response.ok) call.holds[isTry ? 'add' : 'delete'](body.part)
      return response
    }
    call.hasMetFault = true
    switch (broken.fault) {
      case 'down':
        throw Object.assign(new Error('connection refused'), { code: 'ECONNREFUSED' })
      case 'redirects':
        return Response.redirect(SIGN_IN, 307)
      case 'serves a page':
        return new Response('<h1>Back soon</h1>', { headers: { 'content-type': 'text/html' } })
      case 'loses responses':
        await this.#app.request(url, init)
        throw new Error('connection reset')
      case 'hangs':
        await sleep(runtime, timeoutMs)
        throw new DOMException('no response', 'TimeoutError')
    }
  }

  async finish(): Promise<readonly string[]> {
    const runs = await Array.fromAsync(this.#world.observer.saga('dure-reserve', ignore).list())
    return [
      ...runs.filter(({ state }) => state !== 'done').map(({ id }) => `reservation ${id}`),
      ...this.#calls.filter(({ outcome }) => outcome === undefined).map(({ name }) => name),
    ]
  }

  async check(): Promise<void> {
    const { observer, downtimes } = this.#world
    const rows = await Array.fromAsync(observer.keyspace<string[]>('phases').list())
    const phases = new Map(rows.map(({ key, value }) => [key, value.join()]))
    for (const [number, call] of this.#calls.entries())
      call.phases = call.drawn.parts.map((_, part) => phases.get(`${number}/${part}`) ?? '')
    verify(guarantees, {
      calls: this.#calls.filter(({ hasRun }) => hasRun),
      hasLostWorkers: downtimes.length > 0,
    })
  }

  /** Reservations leave nothing for the user to delete. */
  async cleanUp(): Promise<void> {}
}
