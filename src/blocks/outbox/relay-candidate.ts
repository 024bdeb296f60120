import { RELAY_ELECTION } from '../../ports/access/block-permissions.ts'
import type { EventLog } from '../../ports/event-log/event-log.ts'
import { BackgroundTask, type TaskOptions } from '../core/background-task.ts'
import { type BlockContext, pause, unlessAborted } from '../core/block-context.ts'
import type { Claim } from '../core/claim/claim.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { hasCode } from '../core/classify-error.ts'
import { logOf } from '../core/monitor.ts'
import type { WorkerHealth } from '../core/worker-health.ts'
import { type Candidate, elect } from '../election/elect.ts'
import { LogTask } from '../topic/log-task.ts'
import { EventSender } from './event-sender.ts'
import { RelayTerm, SEPARATE_TOPICS } from './relay-term.ts'
import { watchNames } from './watch-names.ts'

const WHERE = 'outbox'
/**
 * How long `dure.health()` keeps showing relay failures after this process resigns as relay leader. If it is the only
 * candidate, it is soon re-elected, and must not look healthy in between.
 */
const RESIGNED_MS = 3_000
/** How long a process stays out of the election for a topic that it may not publish to. */
const FORBIDDEN_PAUSE_MS = 5_000

interface Election {
  readonly candidate: Candidate
  readonly task: BackgroundTask
  resignedAtMs: number
}

/** Campaigns for the relay: in the main election, and in that of each topic which a leader was forbidden to publish. */
export class RelayCandidate {
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #external: EventLog
  readonly #campaign: Campaign
  readonly #watch: Campaign
  readonly #stopping = new AbortController()
  /** The elections by topic. The main election has none. */
  readonly #elections = new Map<string | undefined, Election>()
  readonly #terms = new Set<Promise<void>>()

  constructor(context: BlockContext, session: ClaimSession, external: EventLog) {
    this.#context = context
    this.#session = session
    this.#external = external
    this.#campaign = new Campaign(context, { action: 'campaign for the relay' }, this.#withdraw)
    this.#watch = new Campaign(context, { action: 'watch topics', parent: this.#campaign }, this.#withdraw)
    void this.#elect(undefined).ended.then(() => this.#stopping.abort())
    const { signal } = this.#stopping
    void this.#watch.loop(signal, () =>
      watchNames(context.store, SEPARATE_TOPICS, {
        signal,
        onName: (topic) => void (this.#elections.has(topic) || this.#campaignFor(topic)),
        onListed: () => this.#watch.succeeded(),
      }),
    )
  }

  /** Fires when the candidate is closed, or has withdrawn because its user lacks the role. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  get isLeading(): boolean {
    return this.#elections.get(undefined)!.candidate.isLeading
  }

  /** Has the relay's failures only while this process leads or has just resigned, not once another has taken over. */
  get health(): WorkerHealth {
    const nowMs = this.#context.runtime.clock.monotonicMs()
    const tasks = [...this.#elections.values()]
      .filter(({ candidate, resignedAtMs }) => candidate.isLeading || nowMs - resignedAtMs < RESIGNED_MS)
      .map(({ task }) => task.health)
    const { health } = this.#campaign
    const worst = [health, ...tasks].find(({ state }) => state !== 'running') ?? tasks[0] ?? health
    return { ...worst, kind: 'outbox', name: 'relay' }
  }

  /** Resigns once the batches in flight are recorded, or `deadline` has fired. */
  async close(deadline?: AbortSignal): Promise<void> {
    this.#stopping.abort()
    await unlessAborted(Promise.allSettled(this.#terms), deadline).catch(() => undefined)
    await Promise.all([...this.#elections.values()].map(({ candidate }) => candidate.close({ timeoutMs: 0 })))
  }

  async #campaignFor(topic: string): Promise<void> {
    while (!this.signal.aborted) {
      await this.#elect(topic).ended
      await pause(this.#context.runtime, FORBIDDEN_PAUSE_MS, this.signal)
    }
  }

  #elect(only: string | undefined): Candidate {
    const context = this.#context
    const task =
      this.#elections.get(only)?.task ?? new LogTask(context, { where: WHERE, action: 'relay events' })
    const lead = async (leadership: Claim): Promise<void> => {
      const sender = new EventSender(context, this.#external, leadership)
      const term = new RelayTerm(context, { sender, leadership, task, only, stopping: this.signal }).run()
      this.#terms.add(term)
      await term.finally(() => this.#terms.delete(term))
      // The topic is forbidden, so the next candidate tries it.
      if (!leadership.signal.aborted && !this.signal.aborted) void candidate.close({ timeoutMs: 0 })
    }
    const onError = (error: unknown): void => {
      election.resignedAtMs = context.runtime.clock.monotonicMs()
      if (hasCode(error, 'forbidden')) this.#withdraw(error)
    }
    // The rows of a topic's election are among those of the outbox, so that the relay's role covers them.
    const namespace = only === undefined ? '+election' : '+outbox\0+election'
    const name = only ?? RELAY_ELECTION
    const candidate = elect(context, this.#session, name, lead, { onError }, this.#campaign, namespace)
    const election = { candidate, task, resignedAtMs: Number.NEGATIVE_INFINITY }
    this.#elections.set(only, election)
    return candidate
  }

  /** A missing role is only a warning, because publishers and consumers usually leave the relay to another process. */
  readonly #withdraw = (err: unknown): void => {
    const message = `${WHERE}: this process does not relay events, because its user lacks the role writer:+outbox/*`
    logOf(this.#context).warnOnce({ event: 'relay-refused', where: WHERE, err }, message)
    void this.close()
  }
}

/** A background task that reports all failures except `forbidden` (a missing role). */
class Campaign extends BackgroundTask {
  readonly #onForbidden: (error: unknown) => void

  constructor(
    context: BlockContext,
    options: Omit<TaskOptions, 'where'>,
    onForbidden: (error: unknown) => void,
  ) {
    super(context, { ...options, where: WHERE })
    this.#onForbidden = onForbidden
  }

  override failed(error: unknown): number {
    if (!hasCode(error, 'forbidden')) return super.failed(error)
    this.#onForbidden(error)
    return 0
  }
}
