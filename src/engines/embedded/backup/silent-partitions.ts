import { DureError } from '../../../foundation/errors.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import type { AskGroup } from './decision-pause.ts'
import { forAll } from './for-all.ts'

/** A partition that is well gets this long, however little time the backup has left. */
const ASK_MS_MIN = 500
const NAMED_MAX = 10

/** Asks each partition for a strong read. The error names those that give none. */
export function findSilent(
  ask: AskGroup,
  partitions: readonly GroupId[],
  leftMs: number,
  done: (problem: DureError | undefined) => void,
): void {
  const silent: GroupId[] = []
  const askOne = (id: GroupId, next: () => void): void =>
    ask(id, { kind: 'cursor' }, Math.max(ASK_MS_MIN, leftMs / 2), ({ status }) => {
      if (status !== 'cursor') silent.push(id)
      next()
    })
  forAll(partitions, askOne, () => done(silent.length === 0 ? undefined : notAnswered(silent)))
}

function notAnswered(silent: readonly GroupId[]): DureError {
  const named = silent
    .toSorted((a, b) => a - b)
    .slice(0, NAMED_MAX)
    .join(', ')
  const more = silent.length > NAMED_MAX ? ` and ${silent.length - NAMED_MAX} more` : ''
  const message = `a backup needs all partitions, and partition${silent.length > 1 ? 's' : ''} ${named}${more} did not answer: most nodes of each must be up`
  return new DureError('unavailable', message, { retryable: true })
}
