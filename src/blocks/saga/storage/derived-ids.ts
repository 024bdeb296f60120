import { createHash } from 'node:crypto'
import { escapeColons } from '../../../foundation/resource-name.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import { ID_BYTES_MAX, type Parent, type Progress, roundOf } from './saga-rows.ts'

/** The maximum length of a step's idempotency key. It is the limit that Dure sets for all idempotency keys. */
const KEY_CHARACTERS_MAX = 128

/** Returns the key unchanged if it fits. A longer key is truncated, and ends with a hash of the whole key. */
export function fitKey(key: string, charactersMax: number = KEY_CHARACTERS_MAX): string {
  if (key.length <= charactersMax) return key
  const hash = createHash('sha256').update(key).digest('hex').slice(0, 32)
  return `${key.slice(0, charactersMax - hash.length - 1).toWellFormed()}~${hash}`
}

/**
 * Appends the generation and the round to a name, so that the idempotency keys and child ids of steps differ from those
 * before a restart or a repetition.
 */
const withGeneration = (name: string, generation = 0, round = 0): string =>
  `${name}${generation === 0 ? '' : `#${generation}`}${round === 0 ? '' : `~${round}`}`

/** The idempotency key of a step: the same on every attempt and in the compensation. */
export const stepKey = (saga: string, id: string, step: string, progress: Progress): string =>
  fitKey(`${withGeneration(escapeColons(saga), ...keyVersionOf(progress, step))}/${id}/${step}`)

/** The generation and the round in a step's key. After a restart, a step that was not compensated keeps those it had. */
function keyVersionOf(progress: Progress, step: string): readonly [generation: number, round?: number] {
  const { generation = 0, keptKeys } = progress.run
  const round = roundOf(progress, step)
  if (round) return [generation, round]
  return keptKeys?.generation === generation
    ? (keptKeys.steps[hashOf(step)] ?? [keptKeys.base])
    : [generation]
}

/** The id of the child saga that a step starts. */
export function childId({ id, step, generation, round }: Parent): string {
  const whole = `${withGeneration(id, generation, round)}/${step}`
  return Buffer.byteLength(whole) <= ID_BYTES_MAX ? whole : fitKey(whole)
}
