import * as z from 'zod'
import type { Dure } from '../../../src/app/dure.ts'
import { hasCode } from '../../../src/blocks/core/classify-error.ts'
import { storedIndexes } from '../../../src/blocks/keyspace/inspect.ts'
import type { Keyspace } from '../../../src/blocks/keyspace/keyspace.ts'
import { verify } from '../../support/guarantee.ts'
import { ignore, pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import type { Process, Release, World } from '../harness/world.ts'
import {
  type Account,
  type Caller,
  type Operation,
  operation,
  type Put,
  type Setup,
  setup,
} from './generator.ts'
import { type Call, type Code, guarantees, type Observation, type Row } from './guarantees.ts'

/** The plans that the schema of each release accepts. */
const PLANS: Readonly<Record<Release, readonly string[]>> = {
  original: ['free'],
  changed: ['free', 'team'],
  faulty: ['team'],
}

interface Client {
  readonly dure: Dure
  readonly code: Code
  readonly accounts: Keyspace<Account>
  readonly exited?: Promise<'crashed'>
}

export const indexes: Feature<Setup, Operation> = {
  setup,
  operation,
  permanentRows: /^\+index\/accounts\/defs /,
  create: (world, drawn) => new Accounts(world, drawn),
}

/** Accounts with a unique e-mail address, written by releases that differ in their schema and their indexes. */
class Accounts implements Application<Operation> {
  readonly #world: World
  readonly #setup: Setup
  readonly #plain: Keyspace<Account>
  readonly #clients = new Map<Process | Release, Client>()
  readonly #history: Observation[] = []

  constructor(world: World, drawn: Setup) {
    this.#world = world
    this.#setup = drawn
    this.#plain = world.observer.keyspace('accounts', { allowDuplicates: ['email'] })
    for (const [at, release] of (['original', 'changed', 'faulty'] as const).entries())
      this.#clients.set(release, this.#open(pick(world.producers, at)!, release))
  }

  async start(process: Process): Promise<void> {
    const exited = new Promise<'crashed'>((resolve) => process.onExit.add(() => resolve('crashed')))
    this.#clients.set(process, { ...this.#open(process.dure, process.release), exited })
  }

  async apply(operation: Operation): Promise<unknown> {
    switch (operation.kind) {
      case 'put':
        return this.#record(() => operation.puts.map((put) => this.#put(put)))
      case 'put without indexes': {
        const { key, email, plan, ttlMs } = operation
        return this.#plain.put(key, { email, plan }, { ttlMs })
      }
      case 'delete': {
        const client = this.#client(operation.caller)
        return this.#record(() => [this.#outcome(client, client.accounts.delete(operation.key))])
      }
      case 'list':
        return this.#record(() => [this.#list(operation.caller, 'email')])
      case 'drop':
        return this.#plain.dropIndex('email')
      default:
        return operation satisfies never
    }
  }

  async finish(): Promise<readonly string[]> {
    return []
  }

  async check(): Promise<void> {
    for (const index of this.#setup.addsIndex ? ['email', 'plan'] : ['email'])
      await this.#record(() => [this.#list('changed', index)])
    verify(guarantees, this.#history)
  }

  cleanUp(): Promise<void> {
    return this.#world.observer.clearKeyspace('accounts')
  }

  #open(dure: Dure, release: Release): Client {
    const { change, addsIndex }: Setup =
      release === 'changed' ? this.#setup : { change: {}, addsIndex: false }
    const { by = (account: Account) => account.email, unique = true } = change
    const email = { by, unique, version: Object.keys(change).length > 0 ? 2 : 1 }
    const plans = PLANS[release]
    const accounts = dure.keyspace<Account>('accounts', {
      schema: z.object({ email: z.string(), plan: z.enum(plans) }),
      indexes: { email, ...(addsIndex && { plan: { by: ({ plan }: Account) => plan } }) },
    })
    return { dure, code: { plans, email }, accounts }
  }

  #client(caller: Caller): Client {
    if (typeof caller === 'string') return this.#clients.get(caller)!
    const worker = pick(this.#world.workers, caller)!
    return this.#clients.get(worker.state === 'up' ? worker : worker.release)!
  }

  async #put({ caller, through, key, email, plan, ttlMs }: Put): Promise<Call> {
    const client = this.#client(caller)
    const { dure, code, accounts } = client
    const value = { email, plan: code.plans.includes(plan) ? plan : code.plans[0]! }
    const writes = {
      put: () => accounts.put(key, value, { ttlMs }),
      commit: () => accounts.commit({ operations: [{ kind: 'put', key, value, ttlMs }] }),
      transact: () => dure.transact((tx) => tx.put(accounts, key, value, { ttlMs })),
    }
    return { ...(await this.#outcome(client, writes[through]())), put: { key, value } }
  }

  async #list(caller: Caller, index: string): Promise<Call> {
    const client = this.#client(caller)
    const page = client.accounts.index(index).list({ onUnreadable: ignore })
    const call = await this.#outcome(client, page)
    return call.outcome === 'done' ? { ...call, listed: (await page).entries } : call
  }

  async #outcome({ code, exited }: Client, call: Promise<unknown>): Promise<Call> {
    const done = call.then(() => 'done' as const)
    try {
      return { code, outcome: await Promise.race([done, exited ?? done]) }
    } catch (error) {
      for (const outcome of ['not-unique', 'unsupported'] as const)
        if (hasCode(error, outcome)) return { code, outcome }
      throw error
    }
  }

  async #record(start: () => Promise<Call>[]): Promise<void> {
    const before = await this.#scan()
    const calls = await Promise.all(start())
    const after = await this.#scan()
    const stored = await storedIndexes(this.#world.observer.store, 'accounts', {})
    const storedVersion = stored.find(({ name }) => name === 'email')?.version ?? 0
    this.#world.log(calls.map(({ outcome }) => outcome).join(', '))
    for (const call of calls) this.#history.push({ ...call, before, after, storedVersion })
  }

  async #scan(): Promise<readonly Row[]> {
    return (await this.#plain.query()).entries
  }
}
