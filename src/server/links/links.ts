import { once } from 'node:events'
import { BackgroundTask } from '../../blocks/core/background-task.ts'
import type { BlockContext } from '../../blocks/core/block-context.ts'
import { Monitor } from '../../blocks/core/monitor.ts'
import { logMalformed } from '../../blocks/core/rows/parse-row.ts'
import { putLinkState } from '../../blocks/link/admin.ts'
import { fencedPeer } from '../../blocks/link/fenced-peer.ts'
import { readLinks } from '../../blocks/link/inspect.ts'
import type { Backlog, LinkProgress } from '../../blocks/link/link-progress.ts'
import type { Link } from '../../blocks/link/link-rows.ts'
import { replicateChanges, tagUnstampedRows } from '../../blocks/link/replicate-changes.ts'
import { concernsCertificates } from '../../cluster/wire/peer-errors.ts'
import type { LogFields, Logger } from '../../foundation/logger.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import type { Log } from '../log/log.ts'
import { LinkConnection } from './link-connection.ts'
import { LinkCredentials } from './link-credentials.ts'

interface LinksDependencies {
  readonly store: KeyValueStore
  /**
   * Whether this node is the Raft leader. Only the leader replicates to other clusters, although it is harmless if two
   * nodes briefly both do.
   */
  readonly isLeading: () => boolean
  readonly log: Log
  /** The data directory. Its subdirectory `links` holds the credentials for secured clusters. */
  readonly directory: string
}

const POLL_MS = 1_000
/** Minimum time between two writes of a cross-cluster link's replication progress to the store. */
const PROGRESS_INTERVAL_MS = 1_000

/** Adapts the node's `Log` to the `Logger` interface that building blocks use. */
function toLogger(log: Log): Logger {
  const at =
    (level: 'warn' | 'error') =>
    ({ event, err, ...fields }: LogFields, message: string) =>
      log[level](String(event), { message, ...fields, error: err })
  return { warn: at('warn'), error: at('error') }
}

/** Adds to a link's progress the failure to connect, or the advice on missing credentials. */
function explain(sent: LinkProgress, failure: Backlog, advice: string | undefined): LinkProgress {
  if (failure.waitingSinceMs !== undefined) {
    const waitingSinceMs = Math.min(failure.waitingSinceMs, sent.waitingSinceMs ?? failure.waitingSinceMs)
    return { ...sent, waitingSinceMs, problem: failure.problem }
  }
  const needsAdvice = advice !== undefined && concernsCertificates(sent.problem ?? '')
  return needsAdvice ? { ...sent, problem: `${sent.problem}; ${advice}` } : sent
}

/**
 * Replicates keyspaces to other clusters while this node is the Raft leader, according to the records that `dure link
 * create` wrote.
 */
export class Links {
  readonly #dependencies: LinksDependencies
  readonly #running = new Map<string, { readonly end: AbortController; readonly ended: Promise<void> }>()
  readonly #context: BlockContext & { readonly monitor: Monitor }
  readonly #reading: BackgroundTask
  readonly #timer: NodeJS.Timeout
  #isPolling = false
  #isClosed = false

  constructor(parts: LinksDependencies) {
    this.#dependencies = parts
    this.#context = { store: parts.store, runtime: nodeTime, monitor: new Monitor(toLogger(parts.log)) }
    this.#reading = new BackgroundTask(this.#context, { where: 'links', action: 'read the list of links' })
    this.#timer = setInterval(() => {
      if (this.#isPolling) return
      this.#isPolling = true
      void this.#poll().finally(() => {
        this.#isPolling = false
      })
    }, POLL_MS).unref()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearInterval(this.#timer)
    const running = [...this.#running.values()]
    for (const { end } of running) end.abort()
    await Promise.all(running.map(({ ended }) => ended))
  }

  async #poll(): Promise<void> {
    const { store, isLeading } = this.#dependencies
    let links: Link[] = []
    try {
      if (isLeading())
        links = await readLinks(store, { consistency: 'eventual' }, logMalformed(this.#context, 'links'))
      this.#reading.succeeded()
    } catch (error) {
      return void this.#reading.failed(error)
    }
    if (this.#isClosed) return
    // Key each link by its stored configuration and its credentials, so that it restarts when either changes.
    const wanted = new Map(
      links.map((link) => [JSON.stringify([link, this.#credentials(link).revision]), link]),
    )
    for (const [name, { end }] of this.#running) if (!wanted.has(name)) end.abort()
    for (const [name, link] of wanted) if (!this.#running.has(name)) this.#start(name, link)
  }

  #credentials({ other }: Link): LinkCredentials {
    return new LinkCredentials(this.#dependencies.directory, other)
  }

  #start(name: string, link: Link): void {
    const end = new AbortController()
    const { signal } = end
    const ended = Promise.all([
      // A paused link has nothing left to do after its scan, but must not be started again at each poll.
      once(signal, 'abort'),
      link.paused === undefined ? this.#send(link, signal) : tagUnstampedRows(this.#optionsOf(link, signal)),
    ]).then(() => void this.#running.delete(name))
    this.#running.set(name, { end, ended })
  }

  #optionsOf(link: Link, signal: AbortSignal) {
    const { keyspace, conflicts, generation, isStampedFromStart } = link
    const side = (name: string, restoredVersion: number | undefined) => {
      return {
        name,
        keyspace,
        isPreferred: conflicts === `prefer:${name}`,
        restoredVersion,
        isStampedFromStart,
      }
    }
    return {
      runtime: nodeTime,
      monitor: this.#context.monitor,
      from: { ...side(link.own, link.restoredVersion), store: this.#dependencies.store },
      to: side(link.other, link.otherRestoredVersion),
      generation,
      signal,
    }
  }

  async #send(link: Link, signal: AbortSignal): Promise<void> {
    const where = `link ${link.keyspace} to ${link.other}`
    const connecting = new BackgroundTask(this.#context, { where, action: 'connect' })
    const credentials = this.#credentials(link)
    const options = this.#optionsOf(link, signal)
    using progress = this.#progressWriter(link, where)
    await using remote = new LinkConnection(link.addresses, credentials)
    const { advice } = credentials
    let sent: LinkProgress | undefined
    const report = (): void => {
      if (sent !== undefined) progress.note(explain(sent, remote.failure, advice))
    }
    await Promise.all([
      connecting.retryUntilStopped(signal, () => remote.connect().finally(report)),
      replicateChanges({
        ...options,
        to: { ...options.to, store: fencedPeer(remote, link, this.#dependencies.store) },
        onProgress(found) {
          sent = found
          report()
        },
      }),
    ])
  }

  /** Creates a writer that stores a link's latest replication progress, which `dure link list` shows. */
  #progressWriter(link: Link, where: string): Disposable & { note(progress: LinkProgress): void } {
    const writes = new BackgroundTask(this.#context, { where, action: 'store its progress' })
    let unnoted: LinkProgress | undefined
    let isFirst = true
    const write = (): void => {
      const progress = unnoted
      if (progress === undefined) return
      unnoted = undefined
      putLinkState(this.#dependencies.store, link, { ...progress, notedMs: Date.now() }).then(
        () => writes.succeeded(),
        (error: unknown) => {
          writes.failed(error)
          unnoted ??= progress
        },
      )
    }
    const noting = setInterval(write, PROGRESS_INTERVAL_MS)
    return {
      note(progress) {
        unnoted = progress
        // The stored progress is that of an earlier sender, which knew nothing of the changes since it stopped.
        if (isFirst) write()
        isFirst = false
      },
      [Symbol.dispose]: () => clearInterval(noting),
    }
  }
}
