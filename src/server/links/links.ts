import type { BlockContext } from '../../blocks/block-context.ts'
import { BackgroundTask } from '../../blocks/core/background-task.ts'
import { Monitor } from '../../blocks/core/monitor.ts'
import { copyChanges, type LinkProgress } from '../../blocks/link/link.ts'
import { type Link, linkStateKey, readLinks } from '../../blocks/link/link-rows.ts'
import { logMalformed } from '../../blocks/parse-row.ts'
import { connectRemote } from '../../engines/remote/connect-remote.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { LogFields, Logger } from '../../foundation/logger.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import type { Log } from '../log/log.ts'

interface LinksParts {
  readonly store: KeyValueStore
  /** One node copies for all. When two do for a moment, nothing is wrong. */
  readonly isLeading: () => boolean
  readonly log: Log
}

const LOOK_MS = 1_000
/** How far it is, is noted this often at most. */
const NOTED_MS = 1_000

/** Writes what blocks log as lines of the node's log. */
function loggerOf(log: Log): Logger {
  const at =
    (level: 'warn' | 'error') =>
    ({ event, err, ...fields }: LogFields, message: string) =>
      log[level](String(event), { message, ...fields, error: err })
  return { warn: at('warn'), error: at('error') }
}

/** Copies the changes of keyspaces to other clusters, while this node leads: as the rows that `dure link create` wrote say. */
export class Links {
  readonly #parts: LinksParts
  readonly #running = new Map<string, { readonly end: AbortController; readonly ended: Promise<void> }>()
  readonly #context: BlockContext & { readonly monitor: Monitor }
  readonly #reading: BackgroundTask
  readonly #timer: NodeJS.Timeout
  #isLooking = false
  #isClosed = false

  constructor(parts: LinksParts) {
    this.#parts = parts
    this.#context = { store: parts.store, runtime: nodeTime, monitor: new Monitor(loggerOf(parts.log)) }
    this.#reading = new BackgroundTask(this.#context, { where: 'links', action: 'read the list of links' })
    this.#timer = setInterval(() => {
      if (this.#isLooking) return
      this.#isLooking = true
      void this.#look().finally(() => {
        this.#isLooking = false
      })
    }, LOOK_MS).unref()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearInterval(this.#timer)
    const running = [...this.#running.values()]
    for (const { end } of running) end.abort()
    await Promise.all(running.map(({ ended }) => ended))
  }

  async #look(): Promise<void> {
    const { store, isLeading } = this.#parts
    let links: Link[] = []
    try {
      if (isLeading())
        links = await readLinks(store, { consistency: 'eventual' }, logMalformed(this.#context, 'links'))
      this.#reading.succeeded()
    } catch (error) {
      return void this.#reading.failed(error)
    }
    if (this.#isClosed) return
    const wanted = new Map(links.map((link) => [JSON.stringify(link), link]))
    for (const [name, { end }] of this.#running) if (!wanted.has(name)) end.abort()
    for (const [name, link] of wanted) if (!this.#running.has(name)) this.#start(name, link)
  }

  #start(name: string, link: Link): void {
    const end = new AbortController()
    const where = `link ${link.keyspace} to ${link.other}`
    const task = new BackgroundTask(this.#context, { where, action: 'connect' })
    const ended = task
      .loop(end.signal, () => this.#copy(link, task, end.signal))
      .finally(() => this.#running.delete(name))
    this.#running.set(name, { end, ended })
  }

  async #copy(
    { keyspace, own, other, addresses, conflicts }: Link,
    connecting: BackgroundTask,
    signal: AbortSignal,
  ): Promise<void> {
    const { store } = this.#parts
    await using remote = await connectRemote({ addresses })
    connecting.succeeded()
    const where = `link ${keyspace} to ${other}`
    const writes = new BackgroundTask(this.#context, { where, action: 'store its progress' })
    const side = (name: string) => ({ name, keyspace, isPreferred: conflicts === `prefer:${name}` })
    let unnoted: LinkProgress | undefined
    const noting = setInterval(() => {
      const progress = unnoted
      if (progress === undefined) return
      unnoted = undefined
      const state = utf8(JSON.stringify({ ...progress, notedMs: Date.now() }))
      store.put(linkStateKey({ keyspace, other }), state).then(
        () => writes.succeeded(),
        (error: unknown) => {
          writes.failed(error)
          unnoted ??= progress
        },
      )
    }, NOTED_MS)
    await copyChanges({
      runtime: nodeTime,
      monitor: this.#context.monitor,
      from: { ...side(own), store },
      to: { ...side(other), store: remote },
      signal,
      onProgress: (progress) => (unnoted = progress),
    }).finally(() => clearInterval(noting))
    // Copying ends by itself only when the store is closed.
    if (!signal.aborted) throw new DureError('closed', 'the store is closed')
  }
}
