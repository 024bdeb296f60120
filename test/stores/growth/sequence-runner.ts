import { expect, onTestFailed } from 'vitest'
import type { StoreStatus } from '../../../src/engines/postgres/stores/survey.ts'
import { Application } from './application.ts'
import { Audit, COMMITS_TABLE } from './audit.ts'
import { type Deployment, moveUnder } from './faults.ts'
import type { Mutant } from './mover-process.ts'
import { Operator } from './operator.ts'
import { reopenDuringOutage } from './outage.ts'
import type { Servers } from './replicated-server.ts'
import { type MoveStep, type OutageStep, SERVERS, type Side, type Step } from './sequence.ts'

/** Runs steps on new stores, and audits after each. A test that fails prints its steps and commands. */
export class SequenceRunner {
  readonly #deployment: Deployment
  readonly #transcript: string[]
  /** The status at the latest audit. */
  #stores: readonly StoreStatus[] = []
  #latestMove: Readonly<Record<Side, string>> | undefined

  private constructor(deployment: Deployment, transcript: string[]) {
    this.#deployment = deployment
    this.#transcript = transcript
  }

  static async start(servers: Servers, mutant?: Mutant): Promise<SequenceRunner> {
    const transcript: string[] = []
    onTestFailed(() => console.error(transcript.join('\n')))
    for (const server of Object.values(servers)) {
      await server.reset()
      await server.ask(COMMITS_TABLE)
    }
    const operator = new Operator(servers, transcript)
    const application = await Application.start(operator.urls)
    // A mutant is detected by its missing orders, so it needs no workers.
    if (mutant === undefined) await application.startWorkers()
    const audit = new Audit(servers, application)
    const runner = new SequenceRunner({ servers, operator, application, audit, mutant }, transcript)
    runner.#stores = await operator.status()
    return runner
  }

  run(step: Step): Promise<void> {
    const { application, operator } = this.#deployment
    this.#transcript.push(`\n# ${JSON.stringify(step)}`)
    switch (step.kind) {
      case 'grow':
        return this.#rebalance(step, [])
      case 'shrink':
        return this.#rebalance(
          step,
          step.distances.map((distance) => this.#serverAt(step.store, distance)),
        )
      case 'move':
        return this.#move(step)
      case 'migrate':
        return application.deploy().then(() => this.#audit())
      case 'dump':
        return operator.dump()
      case 'prune':
        return this.#prune()
      case 'outage':
        return this.#outage(step)
      case 'restore':
        return this.#restore(this.#latestMove![step.side], step.connectsFirst)
    }
  }

  /** The application must finish its work while the servers without stores are down. */
  async finish(): Promise<void> {
    const { servers, application, audit } = this.#deployment
    const retired = SERVERS.filter((name) => this.#countOn(name) === 0).map((name) => servers[name]!)
    await Promise.all(retired.map((server) => server.kill()))
    await application.seeIdleProgress()
    await application.seeProgress()
    await application.stopOrders()
    await audit.checkEffects(this.#stores)
    await Promise.all(retired.map((server) => server.restart()))
    await audit.checkOrders(this.#stores)
  }

  async #rebalance({ fault, acceptDifferences }: MoveStep, without: readonly string[]): Promise<void> {
    await moveUnder(fault, this.#deployment, { without, acceptDifferences })
    await this.#audit()
    expect(without.filter((name) => this.#countOn(name) > 0)).toEqual([])
    const counts = SERVERS.filter((name) => !without.includes(name)).map((name) => this.#countOn(name))
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
  }

  async #move({ store, distance, acceptDifferences, fault }: MoveStep & { kind: 'move' }): Promise<void> {
    const [source, target] = [this.#serverAt(store, 0), this.#serverAt(store, distance)]
    this.#latestMove = { source, target }
    await moveUnder(fault, this.#deployment, { store, to: target, acceptDifferences })
    if (fault.kind === 'failover') return this.#resume(this.#latestMove[fault.side], await this.#repair())
    await this.#audit()
    expect(this.#stores[store]!.server).toBe(target)
  }

  async #prune(): Promise<void> {
    await this.#deployment.operator.run('stores prune --yes')
    await this.#audit()
    expect(this.#stores.flatMap(({ keptCopies = [] }) => keptCopies)).toEqual([])
  }

  async #restore(name: string, connectsFirst: boolean): Promise<void> {
    const { servers, operator } = this.#deployment
    const server = servers[name]!
    await server.loseAndRestore()
    if (connectsFirst) await server.renameRestored()
    else operator.restoring = name
    const reopened = await this.#repair()
    operator.restoring = undefined
    if (!connectsFirst) await server.renameRestored()
    const restored = this.#stores.filter((store) => store.server === name).map(({ number }) => number)
    await this.#resume(name, [...reopened, ...restored])
  }

  async #outage(step: OutageStep): Promise<void> {
    const survivor = this.#serverAt(step.store, step.distance)
    await reopenDuringOutage(this.#deployment, step, survivor)
    await this.#repair()
    const restored = this.#stores.filter(({ server }) => step.isRestored && server === survivor)
    await this.#resume(step.isRestored ? survivor : undefined, [
      step.store,
      ...restored.map(({ number }) => number),
    ])
    expect(this.#stores[step.store]!.server).toBe(survivor)
  }

  /** The idle client writes first, while an outdated copy would still accept its order. */
  async #repair(): Promise<number[]> {
    await this.#deployment.application.wakeIdleClient()
    return this.#deployment.operator.repair()
  }

  /** The last step of the guide's procedure, after a reopen, or after the server `rewound` has lost commits. */
  async #resume(rewound: string | undefined, restored: readonly number[]): Promise<void> {
    const { application, operator, audit } = this.#deployment
    const lostCount = await audit.checkOrders(await operator.status(), rewound)
    if (rewound !== undefined) this.#transcript.push(`Orders that ${rewound} has lost: ${lostCount}`)
    await application.migrate()
    for (const store of new Set(restored)) await operator.run(`outbox resume --store ${store}`)
    await application.seeIdleProgress()
    await this.#audit()
  }

  async #audit(): Promise<void> {
    const { application, operator, audit } = this.#deployment
    this.#stores = await operator.status()
    await audit.checkOrders(this.#stores)
    expect(this.#stores.flatMap(({ problem }) => problem ?? [])).toEqual([])
    await audit.checkWritableCopies(this.#stores)
    await audit.checkMigrations(this.#stores)
    await application.seeProgress()
  }

  #serverAt(store: number, distance: number): string {
    const names: readonly string[] = SERVERS
    return names[(names.indexOf(this.#stores[store]!.server!) + distance) % names.length]!
  }

  #countOn(name: string): number {
    return this.#stores.filter(({ server }) => server === name).length
  }
}
