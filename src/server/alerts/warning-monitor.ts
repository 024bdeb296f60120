import { type NodeWarning, warningId } from '../../cluster/wire/node-status.ts'
import { gauge, type Metric } from '../../metrics/metric.ts'
import type { Log } from '../log/log.ts'
import { definitionOf } from './warning-kinds.ts'

const POLL_MS = 5_000

export interface Findings {
  readonly warnings?: readonly NodeWarning[]
  /** The measurements behind the warnings, also while they are within their limits. */
  readonly metrics?: readonly Metric[]
}

/** Looks for one cause of outages. `nowMs` is monotonic. */
export type Check = (nowMs: number) => Findings | Promise<Findings>

/** A link that alternates between down and behind has one lasting problem. */
const causeOf = (warning: NodeWarning): string =>
  warningId({ ...warning, kind: definitionOf(warning)?.worsensTo ?? warning.kind })

/** Runs a node's checks, and holds the warnings that have lasted long enough to be announced. */
export class WarningMonitor {
  readonly #checks: Readonly<Record<string, Check>>
  readonly #log: Log
  readonly #findings = new Map<string, Findings>()
  readonly #failing = new Set<string>()
  #sinceMs: ReadonlyMap<string, number> = new Map()
  #warnings: readonly NodeWarning[] = []
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(checks: Readonly<Record<string, Check>>, log: Log) {
    this.#checks = checks
    this.#log = log
  }

  get warnings(): readonly NodeWarning[] {
    return this.#warnings
  }

  get metrics(): Metric[] {
    const help = '1 for each outage that the node foresees. dure status says what to do.'
    return [
      ...this.#warnings.map(({ kind, node, subject }) =>
        gauge('dure_warning', help, 1, { kind, node: node ?? '', subject }),
      ),
      ...[...this.#findings.values()].flatMap(({ metrics = [] }) => metrics),
    ]
  }

  start(): void {
    void this.poll(performance.now()).then(() => {
      if (!this.#isClosed) this.#timer = setTimeout(() => this.start(), POLL_MS).unref()
    })
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  async poll(nowMs: number): Promise<void> {
    for (const [name, check] of Object.entries(this.#checks)) await this.#run(name, check, nowMs)
    const found = [...this.#findings.values()].flatMap(({ warnings = [] }) => warnings)
    this.#sinceMs = new Map(found.map(causeOf).map((id) => [id, this.#sinceMs.get(id) ?? nowMs]))
    const known = new Set(this.#warnings.map(warningId))
    this.#warnings = found.filter(
      (each) => nowMs - this.#sinceMs.get(causeOf(each))! >= (definitionOf(each)?.afterMs ?? 0),
    )
    for (const each of this.#warnings)
      if (!known.has(warningId(each))) this.#log.warn('warning', { kind: each.kind, message: each.message })
  }

  /** A check that fails keeps its last findings, because it has not shown that they are over. */
  async #run(name: string, check: Check, nowMs: number): Promise<void> {
    try {
      this.#findings.set(name, await check(nowMs))
      this.#failing.delete(name)
    } catch (error) {
      if (!this.#failing.has(name) && !this.#isClosed) this.#log.warn('check-failed', { check: name, error })
      this.#failing.add(name)
    }
  }
}
