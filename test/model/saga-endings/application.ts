import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { Guarantee, Violation, verify } from '../../support/guarantee.ts'
import { HOUR_MS, pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { INSTANT, type Input, startWorkers, tasksOf } from './code.ts'
import { type Operation, operation, type Setup, setup } from './generator.ts'
import { guarantees } from './guarantees.ts'
import type { History, Origin, Tree } from './history.ts'

const SCHEDULES_STAY = new Guarantee('saga-endings', 'an erasure keeps the schedules of other keys')
const SAGAS = ['keyed', 'keyless']

export const sagaEndings: Feature<Setup, Operation> = {
  setup,
  operation,
  hasRarePolls: true,
  permanentRows:
    /^\+queue\/[^/]+\/(limits|gate|consumer)\b|^\+saga\/\w+\/(in\/\/tasks|instruction\/control)\b|:ended\/job\/09\/0+\/ =/,
  create: (world, drawn) => new SagaEndingsApplication(world, drawn),
}

/** Runs trees of sagas, jobs and stored schedules for several keys, and stops and erases some of them. */
class SagaEndingsApplication implements Application<Operation> {
  /** A schedule is never idle. */
  readonly waitMsMax = HOUR_MS / 12
  readonly #history: History
  readonly #setup: Setup

  constructor(world: World, setup: Setup) {
    this.#history = {
      world,
      accounts: [],
      trees: [],
      effects: [],
      exitsMs: new Map(),
      jobs: [],
      compensations: [],
    }
    this.#setup = setup
  }

  start(process: Process): Promise<void> {
    process.onExit.add(() => this.#history.exitsMs.set(process, Date.now()))
    return startWorkers(this.#history, process, this.#setup)
  }

  async apply(operation: Operation): Promise<unknown> {
    const { accounts, trees, jobs } = this.#history
    if ('tree' in operation) {
      const tree = pick(
        trees.filter(({ account }) => account.erasedAt === undefined),
        operation.tree,
      )
      return tree && (operation.kind === 'stop' ? this.#stop(tree) : this.#send(tree))
    }
    const origin = this.#originOf(operation.customer, operation.kind)
    const { key, name } = origin
    const account = accounts[origin.account]!
    switch (operation.kind) {
      case 'start': {
        const { program } = operation
        const tree = trees.push({ id: name, account, program }) - 1
        return this.#saga().start(
          { ...origin, tree, program, generation: 0, isAbandoned: false },
          { id: name, key },
        )
      }
      case 'add': {
        const { work, successors, delayMs, fails } = operation
        for (let at = 0; at <= (fails ? 0 : successors); at++)
          jobs.push({ ...origin, name: name + '+'.repeat(at) })
        return this.#tasks.add({ ...origin, work, successors, fails }, { key, delayMs })
      }
      case 'schedule':
        account.hasSchedule = true
        return this.#tasks.schedules.put(
          `${origin.account}`,
          { everyMs: 240_000 },
          { ...origin, work: INSTANT },
          { key },
        )
      case 'pause':
        if (operation.what === 'queue') return this.#tasks.pause()
        return Promise.all([this.#tasks.key(key).pause(), this.#saga().key(key).pause()])
      case 'erase':
        return this.#erase(origin, operation.crashesAt)
    }
  }

  async finish(): Promise<string[]> {
    await this.#tasks.resume()
    for (const [index, account] of this.#history.accounts.entries()) {
      if (account.erasedAt !== undefined) continue
      await Promise.all([this.#tasks.key(account.key).resume(), this.#saga().key(account.key).resume()])
      if (!account.hasSchedule) continue
      account.hasSchedule = false
      SCHEDULES_STAY.applied()
      if (!(await this.#tasks.schedules.delete(`${index}`))) throw new Violation(SCHEDULES_STAY, account.key)
    }
    const { waiting, delayed, running } = await this.#tasks.count()
    const open = waiting + delayed + running > 0 ? ['jobs'] : []
    for (const name of SAGAS)
      for await (const { id, endedAtMs } of this.#saga(name).list())
        if (endedAtMs === undefined) open.push(id)
    return open
  }

  async check(): Promise<void> {
    verify(guarantees, this.#history)
  }

  async cleanUp(): Promise<void> {
    await this.#tasks.discardDeadLetters()
  }

  get #tasks() {
    return tasksOf(this.#history.world.observer, this.#setup)
  }

  #saga(name = 'keyed') {
    return this.#history.world.observer.saga<Input>(name, never)
  }

  #originOf(customer: number, kind: string): Origin {
    const { world, accounts } = this.#history
    const key = `customer-${customer}`
    const found = accounts.findIndex((each) => each.key === key && each.erasedAt === undefined)
    const account = found === -1 ? accounts.push({ key }) - 1 : found
    return { key, account, name: `${kind === 'start' ? 'run' : kind} ${world.operations.length}` }
  }

  async #send({ id, account }: Tree): Promise<void> {
    const run = this.#saga().get(id)
    const state = await run.state()
    // The run may end meanwhile, and an unread message serves only as a row to erase.
    if (state && state.endedAtMs === undefined) await run.send('note', account.key).catch(() => undefined)
  }

  async #stop(tree: Tree): Promise<void> {
    const run = this.#saga().get(tree.id)
    // After its retention, the id names no run.
    if ((await run.state()) === undefined) return
    this.#history.world.log(`${tree.id} is stopped`)
    await run.stop('enough')
    tree.stoppedAtMs ??= Date.now()
  }

  async #erase({ key, account }: Origin, crashesAt: number | undefined): Promise<void> {
    const { world, accounts } = this.#history
    if (crashesAt !== undefined) {
      const caller = Object.assign(await world.spawn('eraser'), {
        state: 'up',
        requestsUntilCrash: crashesAt,
      } as const)
      const exited = new Promise<void>((resolve) => caller.onExit.add(resolve))
      await Promise.race([caller.dure.erase({ key }), exited])
      world.exit(caller)
    }
    const erased = await world.producers[0]!.erase({ key })
    accounts[account]!.erasedAt = world.log(`${key} is erased: ${JSON.stringify(erased)}`)
    const rows = await Array.fromAsync(world.observer.store.range(prefixRange(utf8('+'))))
    accounts[account]!.leftRows = rows
      .map((row) => `${text(row.key).replaceAll('\0', '/')} = ${text(row.value)}`)
      .filter((row) => row.includes(key))
  }
}
