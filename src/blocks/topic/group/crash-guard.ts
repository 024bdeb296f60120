import type { LogEvent } from '../../../ports/event-log/event-log.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import type { FailurePolicy } from '../../core/failure-policy.ts'
import { awaitTurn } from '../../queue/claim/suspects.ts'

// Recording every attempt would cost two commits per event. Attempts are therefore recorded only after a slot's previous
// owner has ended without releasing it. An event that crashes its process is then recorded from its second crash on.

/**
 * The number of attempts in a slot that are recorded after a crash. A checkpoint is written after that many events, so
 * a culprit beyond them is closer after its next crash.
 */
const GUARDED_ATTEMPTS = 500
/** An event may run beside the culprit until both have a record, and therefore take turns. */
const CRASHES_MIN = 3

/** Decides which attempts of a slot (virtual partition) are recorded, so that a crash counts against their events. */
export class CrashGuard {
  readonly #sinceMs: number
  #attemptsLeft: number

  constructor(isAfterCrash: boolean, nowMs: number) {
    this.#sinceMs = nowMs
    this.#attemptsLeft = isAfterCrash ? GUARDED_ATTEMPTS : 0
  }

  /** Whether to record the attempt that is about to start. An event that was published after the crash did not cause it. */
  covers({ timeMs }: LogEvent): boolean {
    return this.#attemptsLeft > 0 && timeMs <= this.#sinceMs && this.#attemptsLeft-- > 0
  }
}

/** Whether an event with this many recorded crashes is dead-lettered. `crashesMax` includes the one that started the recording. */
export const hasCrashedTooOften = (
  recorded: number,
  { attempts, freeCrashes, crashesMax }: FailurePolicy<never>,
): boolean => recorded >= Math.max(Math.min(attempts + freeCrashes, crashesMax - 1), CRASHES_MIN)

/** Waits until no other suspect of the process runs. Suspects line up in their group first, so that one group cannot fill the process's line. */
export async function awaitSuspectTurn(
  runtime: BlockRuntime,
  group: object,
  recorded: number,
  signal: AbortSignal,
): Promise<Disposable> {
  const suspect = { losses: recorded + 1 }
  const turns = [await awaitTurn(runtime, suspect, signal, group), await awaitTurn(runtime, suspect, signal)]
  return {
    [Symbol.dispose]() {
      for (const turn of turns) turn[Symbol.dispose]()
    },
  }
}
