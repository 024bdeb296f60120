import { createHash } from 'node:crypto'
import { escapeColons } from '../../../foundation/resource-name.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import type { KeptKeys, KeyVersion } from './kept-keys.ts'
import { ID_BYTES_MAX, type Parent, type Progress, roundOf } from './saga-rows.ts'

/** The maximum length of a step's idempotency key. It is the limit that Dure sets for all idempotency keys. */
const KEY_CHARACTERS_MAX = 128
const HASH_CHARACTERS = 32

/** Returns the key unchanged if it fits. A longer key is truncated, and ends with a hash of the whole key. */
export function fitKey(key: string, charactersMax: number = KEY_CHARACTERS_MAX): string {
  if (key.length <= charactersMax) return key
  const hash = createHash('sha256').update(key).digest('hex').slice(0, HASH_CHARACTERS)
  return truncated(key, charactersMax) + hash
}

const truncated = (key: string, charactersMax: number): string =>
  `${key.slice(0, charactersMax - HASH_CHARACTERS - 1).toWellFormed()}~`

/**
 * Appends the generation and the round to a name, so that the idempotency keys and child ids of steps differ from those
 * before a restart or a repetition.
 */
const withGeneration = (name: string, generation = 0, round = 0): string =>
  `${name}${generation === 0 ? '' : `#${generation}`}${round === 0 ? '' : `~${round}`}`

/** The idempotency key of a step: the same on every attempt and in the compensation. */
export function stepKey(saga: string, id: string, step: string, progress: Progress): string {
  const [generation, round, keyId = id] = keyVersionOf(progress, step)
  return fitKey(`${withGeneration(escapeColons(saga), generation, round)}/${keyId}/${step}`)
}

/** Names a step or its compensation in the record of its saved idempotency keys. */
export const stepWorkId = ({ runId }: Progress['run'], phase: string, key: string): string =>
  `${runId} ${phase} ${key}`

/** After a restart, a step that was not compensated keeps the version that its key had. */
function keyVersionOf(progress: Progress, step: string): KeyVersion {
  const kept = keptFor(progress, step)
  if (kept === undefined) return [progress.run.generation ?? 0, roundOf(progress, step) ?? 0]
  const { steps, base, baseId } = kept
  return steps[hashOf(step)] ?? (baseId === undefined ? [base] : [base, 0, baseId])
}

/** What a restart has kept, unless a retry repeats this step on purpose. */
function keptFor(progress: Progress, step: string): KeptKeys | undefined {
  const { generation = 0, keptKeys } = progress.run
  return keptKeys?.generation === generation && !roundOf(progress, step) ? keptKeys : undefined
}

/** The outcome, the job ids or the child's keys that a restart has kept for a step. */
export const keptOf = <Part extends 'ends' | 'jobs' | 'children'>(
  progress: Progress,
  part: Part,
  step: string,
) => keptFor(progress, step)?.[part]?.[hashOf(step)] as NonNullable<KeptKeys[Part]>[string] | undefined

/** Identifies the inputs of a fan-out. Undefined if JSON cannot represent them, which a queue's schema may allow. */
export function hashOfInputs(inputs: readonly unknown[]): string | undefined {
  const hash = createHash('sha256')
  try {
    for (const input of inputs) hash.update(`${JSON.stringify(input)}\n`)
  } catch {
    return undefined
  }
  return hash.digest('base64url').slice(0, 22)
}

/** The id of the child saga that a step starts. */
export function childId({ id, step, generation, round }: Parent): string {
  const whole = `${withGeneration(id, generation, round)}/${step}`
  return Buffer.byteLength(whole) <= ID_BYTES_MAX ? whole : fitKey(whole)
}

/** Every child of a run has an id with one of these prefixes. A truncated id lacks the end of a long parent id. */
export const childIdPrefixes = (id: string): Set<string> =>
  new Set([`${id}/`, `${id}#`, `${id}~`, truncated(id, KEY_CHARACTERS_MAX)])

/** The name of the row for the reply to a question with this idempotency key. */
export const replyNameOf = (key: string): string => createHash('sha256').update(key).digest('base64url')

/**
 * Replaces each word of a step name that contains a digit with `*`. Steps in a loop usually have an id in their names,
 * and this groups them under one name in spans, warnings and the owners of idempotency keys.
 */
export const withoutIds = (name: string): string => name.replace(/\S*\d\S*/g, '*')
