import { Client } from '../../../cluster/client/client.ts'
import { ClientStore } from '../../../cluster/client/client-store.ts'
import { remoteGuarantees } from '../../../cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { assert } from '../../../foundation/assert.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Simulation } from '../../../runtime/simulated/simulation.ts'
import type { HistoryEvent } from '../../verify/history/event.ts'
import { stagger } from '../../workloads/generator/combinators.ts'
import { Backlog } from '../../workloads/run/backlog.ts'
import { EventLog } from '../../workloads/run/event-log.ts'
import { Load } from '../../workloads/run/load.ts'
import { unansweredIn } from '../../workloads/run/run-plan.ts'
import type { Workload, WorkloadPlan } from '../../workloads/workload.ts'
import type { Scenario } from '../scenario.ts'
import { isWithin } from './clock-skew.ts'
import { drainPeriodically } from './drains.ts'
import type { LoadClient, LoadVerdict, SeedLoad } from './seed-load.ts'
import { startAt } from './start-at.ts'

const CALL_TIMEOUT_MS = 3_000
const PREFIX = 'load/'
/** The limit for final reads that see no progress, in virtual time. */
const IDLE_MS_MAX = 60_000
const RETRY_MS = 100
/**
 * Timeout for all nodes to converge after the final reads. It is long because transferring a snapshot in small chunks
 * to a slow disk can take a minute.
 */
const SETTLED_WITHIN_MS = 150_000

/** Runs a workload of `proof/workloads` as the load of a seed. Each worker has its own client and simulated process. */
export class WorkloadLoad implements SeedLoad {
  readonly invariants = []
  readonly endWithinMs = IDLE_MS_MAX + SETTLED_WITHIN_MS
  /**
   * The liveness check treats all workers as one client, because an individual worker may make no progress while it
   * waits for another.
   */
  readonly clients: readonly LoadClient[] = [new Together(this)]
  readonly #world: Simulation
  readonly #scenario: Scenario
  readonly #workload: Workload
  readonly #plan: WorkloadPlan
  readonly #workers: number
  readonly #log: EventLog
  readonly #stores: KeyValueStore[] = []
  readonly #backlog = new Backlog(IDLE_MS_MAX)
  #calls = 0
  #answers = 0
  #load: Load | undefined
  #finalFrom: number | undefined
  #isEnding = false
  #isOver = false
  #failure: unknown

  constructor(world: Simulation, scenario: Scenario, workload: Workload) {
    this.#world = world
    this.#scenario = scenario
    this.#workload = workload
    this.#workers = scenario.clientCount
    const hasSkewedClocks = !isWithin(scenario.faults.clock, workload.clockSkewMs ?? 0)
    this.#plan = workload.plan({ workers: this.#workers, prefix: PREFIX, hasSkewedClocks })
    this.#log = new EventLog(
      () => world.nowMs,
      (event) => this.#count(event),
    )
  }

  get name(): string {
    return this.#workload.name
  }

  /** The number of responses divided by the number of workers. */
  get rounds(): number {
    return Math.floor(this.#answers / this.#workers)
  }

  get calls(): number {
    return this.#calls
  }

  get answered(): number {
    return this.#answers
  }

  get finalProgress(): number {
    return this.#backlog.progress
  }

  get isOver(): boolean {
    if (this.#failure !== undefined) throw this.#failure
    return this.#isOver
  }

  /**
   * Starts the workers. Each argument lists the node addresses of one cluster, and workers are assigned to the clusters
   * round-robin.
   */
  start(...clusters: (readonly string[])[]): void {
    for (let worker = 0; worker < this.#workers; worker++) {
      const addresses = clusters[worker % clusters.length]!
      const process = this.#world.spawn(`client ${worker}`)
      process.startNow((runtime) => {
        const pinned = this.#scenario.hasPinnedClients && worker % 2 === 0
        const transport = new RemoteTransport(runtime, startAt(addresses, worker), { pinned })
        this.#stores.push(new ClientStore(runtime, new Client(runtime, transport), remoteGuarantees))
      })
    }
    this.#world.spawn('load').start((runtime) => {
      this.#run(runtime).catch((error: unknown) => {
        this.#failure = error
      })
    })
  }

  end(): void {
    this.#isEnding = true
    this.#load?.stop()
  }

  judge(): LoadVerdict {
    assert(this.#isOver, 'a load is judged when it is over')
    const { verdict, summary, anomalies } = this.#plan.check(this.#log.history)
    const unanswered = unansweredIn(this.#log.history, this.#finalFrom, this.#plan.atLeast, this.#backlog)
    if (verdict !== 'invalid' && unanswered !== undefined) return { verdict: 'unknown', summary: unanswered }
    if (verdict !== 'invalid') return { verdict, summary }
    const [first] = anomalies
    const drawing = first?.drawing === undefined ? '' : `\n${first.drawing}`
    return { verdict, broken: first?.name ?? this.#workload.name, summary: `${summary}${drawing}` }
  }

  async #run(runtime: Runtime): Promise<void> {
    const plan = this.#plan
    if (this.#workload.splits) drainPeriodically(this.#stores[0]!, runtime, this.#scenario)
    await this.#prepare(runtime)
    const load = new Load(runtime, this.#log, {
      workers: this.#workers,
      timeoutMs: CALL_TIMEOUT_MS,
      open: (worker) => plan.open({ ...worker, runtime, store: this.#stores[worker.worker]! }),
    })
    this.#load = load
    const meanMs = this.#scenario.thinkMs / this.#workers
    if (!this.#isEnding) await load.run(stagger(meanMs, plan.load))
    if (plan.finalReads !== undefined) {
      this.#finalFrom = this.#log.size
      await load.runFinalReads(plan.finalReads, this.#backlog)
    }
    await load.close()
    this.#isOver = true
  }

  async #prepare(runtime: Runtime): Promise<void> {
    for (let worker = 0; ; worker = (worker + 1) % this.#workers) {
      try {
        return await this.#plan.prepare?.(this.#stores[worker]!, runtime)
      } catch {
        // Faults are injected from the very start of the run, so the workload's setup can fail. Retry it after a pause.
        await new Promise<void>((resolve) => {
          runtime.timer(RETRY_MS, resolve)
        })
      }
    }
  }

  #count({ type }: HistoryEvent): void {
    if (type === 'invoke') this.#calls++
    if (type === 'ok' || type === 'fail') this.#answers++
  }
}

class Together implements LoadClient {
  readonly #load: WorkloadLoad

  constructor(load: WorkloadLoad) {
    this.#load = load
  }

  get name(): string {
    return this.#load.name
  }

  get completed(): number {
    return this.#load.rounds
  }
}
