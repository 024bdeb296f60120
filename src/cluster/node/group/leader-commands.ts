import { assert } from '../../../foundation/assert.ts'
import { encodeCommand } from '../../wire/command/codec.ts'
import { type Command, versionOf } from '../../wire/command/command.ts'
import { stampLogTime } from '../../wire/command/log-time.ts'

/** What happens by itself while this node leads. */
export interface LeaderDuty {
  /** This node leads. */
  start(): void
  /** It leads no more, or ends. */
  stop(): void
}

/**
 * What a leader proposes by itself, gathered for the next turn. Its outcome is told by what is applied: a duty that wants it
 * looks again, and proposes again.
 */
export class LeaderCommands {
  readonly #protocolVersion: () => number
  readonly #wake: () => void
  #pending: Uint8Array[] = []

  /** `wake` asks for a turn. */
  constructor(protocolVersion: () => number, wake: () => void) {
    this.#protocolVersion = protocolVersion
    this.#wake = wake
  }

  get hasPending(): boolean {
    return this.#pending.length > 0
  }

  /** Whether every member can apply it. */
  isKnown(kind: Command['kind']): boolean {
    return versionOf(kind) <= this.#protocolVersion()
  }

  enqueue(command: Command): void {
    assert(this.isKnown(command.kind), 'every member knows what a leader proposes')
    this.#pending.push(encodeCommand(command))
    this.#wake()
  }

  take(logTimeMs: number): readonly Uint8Array[] {
    const pending = this.#pending
    this.#pending = []
    for (const command of pending) stampLogTime(command, logTimeMs)
    return pending
  }
}
