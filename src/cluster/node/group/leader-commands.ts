import { assert } from '../../../foundation/assert.ts'
import { encodeCommand } from '../../wire/command/codec.ts'
import { type Command, versionOf } from '../../wire/command/command.ts'
import { stampLogTime } from '../../wire/command/log-time.ts'

/** A background task that runs while this node leads. */
export interface LeaderDuty {
  /** Called when this node becomes the leader. */
  start(): void
  /** Called when this node loses leadership or shuts down. */
  stop(): void
}

/**
 * Collects the commands that the leader's background tasks propose, and batches them for the next event-loop iteration.
 * They get no response: each task checks the applied state and proposes again if necessary.
 */
export class LeaderCommands {
  readonly #protocolVersion: () => number
  readonly #wake: () => void
  #pending: Uint8Array[] = []

  /** `wake` schedules a call of `Group.runIteration`, which proposes the collected commands. */
  constructor(protocolVersion: () => number, wake: () => void) {
    this.#protocolVersion = protocolVersion
    this.#wake = wake
  }

  get hasPending(): boolean {
    return this.#pending.length > 0
  }

  /** Whether the cluster's protocol version includes this kind of command, so that every member can apply it. */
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
