import type { SagaState } from '../../../src/blocks/saga/inspect.ts'
import type { Execution } from './interpreter.ts'
import type { Mode } from './modes.ts'

/** What happened to the parent or to one child. */
export class RunHistory {
  /** In the order in which they began. */
  readonly executions: Execution[] = []
  /** The steps whose handlers have started. */
  readonly begun = new Set<string>()
  /** Those of them that have a compensation. */
  readonly compensable = new Set<string>()
  /** The steps whose handlers have succeeded, once for each success. */
  readonly succeeded: string[] = []
  readonly compensated = new Set<string>()
  final: SagaState | undefined

  /** The execution that got furthest. A replay for a compensation may stop early. */
  get furthest(): Execution {
    const progress = ({ trace, end }: Execution) => trace.length + (end === undefined ? 0 : 0.5)
    return this.executions.reduce((best, each) => (progress(each) >= progress(best) ? each : best))
  }
}

export interface Answer {
  /** Absent if `run.ask` has rejected. */
  readonly reply?: unknown
  /** The run's progress just after the reply. */
  readonly progress?: unknown
}

/** What the application has recorded while one program ran in one mode. */
export class History {
  readonly mode: Mode
  readonly parent = new RunHistory()
  /** The parent and its children, by path. */
  readonly runs = new Map([['', this.parent]])
  /** The values of the messages, in the order in which they were sent. */
  readonly sent: string[] = []
  /** The questions, by the value of their message. One that is still pending has no answer. */
  readonly questions = new Map<string, Answer | undefined>()
  /** Each value that was stored as the parent's progress. */
  readonly reports: number[] = []
  /** When each job returned, by id, unless its signal had aborted. */
  readonly jobEndsMs = new Map<string, number>()
  /** Whether a handler or a compensation has called the service while it was down. */
  hasMetOutage = false

  constructor(mode: Mode) {
    this.mode = mode
  }

  run(path: string): RunHistory {
    if (!this.runs.has(path)) this.runs.set(path, new RunHistory())
    return this.runs.get(path)!
  }
}
