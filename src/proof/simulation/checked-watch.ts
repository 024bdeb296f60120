import type { ChangeBatch } from '../../cluster/wire/envelope/change-batch.ts'
import type { FeedPosition } from '../../cluster/wire/envelope/feed-position.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { WatchChecker } from '../verify/watch/watch-checker.ts'
import type { CommittedChanges } from './invariants/committed-changes.ts'
import { BrokenInvariant } from './invariants/invariant.ts'

export const watchInvariant = 'a watch shows every change of its range, in order, once'

/** Checks each change that one watch receives against the committed changes. */
export class CheckedWatch {
  readonly #checker: WatchChecker
  /** The number of changes received. */
  seen = 0

  constructor(truth: CommittedChanges, range: KeyRange, from: FeedPosition) {
    this.#checker = new WatchChecker(truth.all, range, from)
  }

  given({ changes, upTo }: ChangeBatch): void {
    for (const change of changes) require(this.#checker.shown(change))
    this.seen += changes.length
    this.upTo(upTo)
  }

  /** Checks that the watch, having advanced to `place`, has delivered every committed change up to that position. */
  upTo(place: FeedPosition): void {
    require(this.#checker.reached(place))
  }

  get isCaughtUp(): boolean {
    return this.#checker.isCaughtUp
  }
}

function require(problem: string | undefined): void {
  if (problem !== undefined) throw new BrokenInvariant(watchInvariant, problem)
}
