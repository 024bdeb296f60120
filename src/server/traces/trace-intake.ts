import { groupBy } from '../../foundation/group-by.ts'
import { type ExportedTraces, readSpans, toExportRequest } from './otlp.ts'
import { TraceCollector } from './trace-collector.ts'
import type { TraceExport } from './trace-export.ts'
import { TraceOwners, type TraceOwnersOptions } from './trace-owners.ts'

/** So many requests to other nodes at once. What comes then stays here. */
const SENDING_MAX = 50

/** Counts of spans. */
export interface TraceStatistics {
  readonly received: number
  readonly dropped: number
  /** Undefined where none are passed on. */
  readonly passedOn: number | undefined
  readonly notPassedOn: number | undefined
}

/** Takes spans from programs. Those of one trace meet on one node, whichever nodes they are sent to. */
export class TraceIntake {
  readonly collector: TraceCollector
  readonly #owners: TraceOwners
  readonly #export: TraceExport | undefined
  #sending = 0

  constructor(options: TraceOwnersOptions, passingOn?: TraceExport) {
    this.#owners = new TraceOwners(options)
    this.#export = passingOn
    this.collector = new TraceCollector(passingOn)
  }

  /** Since the node started. */
  get statistics(): TraceStatistics {
    const { received, dropped } = this.collector
    const passingOn = this.#export
    return { received, dropped, passedOn: passingOn?.passedOn, notPassedOn: passingOn?.dropped }
  }

  /** Passes on what waits. */
  async close(): Promise<void> {
    await this.#export?.close()
  }

  /** From a program. Answers how many spans cannot be read. */
  take(request: ExportedTraces): number {
    const { spans, rejected } = readSpans(request)
    const homeOf = this.#owners.current()
    const traces = groupBy(spans, ({ span }) => span.traceId)
    const owners = groupBy(traces, ([id]) => homeOf(id))
    for (const [owner, ofHome] of owners) {
      const theirs = ofHome.flatMap(([, parts]) => parts)
      if (owner.address === undefined || this.#sending >= SENDING_MAX) this.collector.add(theirs)
      else void this.#send(owner, theirs)
    }
    return rejected
  }

  /** From another node, which has found that they belong here. */
  keep(request: ExportedTraces): number {
    const { spans, rejected } = readSpans(request)
    this.collector.add(spans)
    return rejected
  }

  async #send(owner: Parameters<TraceOwners['send']>[0], spans: ReturnType<typeof readSpans>['spans']) {
    this.#sending++
    const body = jsonOf(toExportRequest(spans.map(({ sent }) => sent)))
    const isTaken = body !== undefined && (await this.#owners.send(owner, body))
    this.#sending--
    if (!isTaken) this.collector.add(spans)
  }
}

/** Undefined for values that are nested too deeply: `JSON.parse` reads more than `JSON.stringify` writes. */
function jsonOf(request: object): string | undefined {
  try {
    return JSON.stringify(request)
  } catch {
    return undefined
  }
}
