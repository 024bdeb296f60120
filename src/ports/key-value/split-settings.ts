import { text, textAfter, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'

/** How a keyspace is to be split over several partitions, each of which has a leader and a log of its own. */
export interface SplitSettings {
  readonly copy: 'consensus'
  /** By a hash of the key, by ranges of keys, by lists of what a key begins with, or by beginnings that people place. */
  readonly split: 'ring' | 'range' | 'list' | 'directory'
  /** Keys that are equal up to this character, itself included, always lie together. */
  readonly until?: string
  /** Of a ring. */
  readonly partitions?: number
  /** Of a range: where a new partition begins. */
  readonly at?: readonly string[]
  /** Beginnings of keys that lie together, by a name for each partition. What is on no list has one more. */
  readonly lists?: Readonly<Record<string, readonly string[]>>
}

export const PARTITIONS_MAX = 256

export const encodeSplit = (settings: SplitSettings): Uint8Array => utf8(JSON.stringify(settings))

/** Undefined for bytes that are no such settings. */
export function decodeSplit(bytes: Uint8Array): SplitSettings | undefined {
  try {
    const found = JSON.parse(text(bytes)) as SplitSettings
    checkSplit(found)
    return found
  } catch {
    return undefined
  }
}

/** Rows that say where the partitions of a keyspace are lie under this first part of the key, which no keyspace can be called. */
const SPACE = '+partitions\0'

export const partitionsKey = (keyspace: string): Uint8Array => utf8(SPACE + keyspace)

/** The keyspace whose map a row holds; undefined for any other row. */
export function keyspaceOfPartitionMap(key: Uint8Array): string | undefined {
  return textAfter(SPACE, key)
}

/** Throws `invalid` for settings that no cluster can keep. */
export function checkSplit({ copy, split, until, partitions, at, lists }: SplitSettings): void {
  if (copy !== 'consensus') refuse(`copy is ${JSON.stringify(copy)}`, 'give consensus')
  if (!['ring', 'range', 'list', 'directory'].includes(split)) {
    refuse(`split is ${JSON.stringify(split)}`, 'give ring, range, list or directory')
  }
  if (until !== undefined && !/^[!-~]$/.test(until)) {
    refuse(`keys lie together until ${JSON.stringify(until)}`, 'give one character, such as /')
  }
  const needs = { ring: 'partitions', range: 'at', list: 'lists', directory: '' } as const
  for (const [name, given] of Object.entries({ partitions, at, lists })) {
    if (given !== undefined && name !== needs[split]) {
      refuse(`${name} was given with split ${split}`, `leave it out, or split by another rule`)
    }
  }
  if (split === 'ring') return checkCount(partitions ?? Number.NaN)
  if (split === 'range') return checkBoundaries(at ?? [])
  if (until === undefined)
    refuse(`split is ${split}`, 'say until which character the beginning of a key goes')
  if (split === 'list') checkBoundaries(Object.values(lists ?? {}).flat())
}

function checkCount(partitions: number): void {
  if (Number.isInteger(partitions) && partitions >= 1 && partitions <= PARTITIONS_MAX) return
  refuse(`partitions is ${partitions}`, `give a number from 1 to ${PARTITIONS_MAX}`)
}

/** Texts that each stand once. */
function checkBoundaries(cuts: readonly string[]): void {
  const isText = (cut: unknown): boolean => typeof cut === 'string' && cut !== '' && cut.isWellFormed()
  if (cuts.length === 0 || !cuts.every(isText) || new Set(cuts).size < cuts.length) {
    refuse(`the parts are given as ${JSON.stringify(cuts)}`, 'name each once, and one at least')
  }
  if (cuts.length >= PARTITIONS_MAX)
    refuse(`${cuts.length} parts are given`, `give ${PARTITIONS_MAX - 1} at most`)
}

function refuse(found: string, advice: string): never {
  throw new DureError('invalid', `${found}: ${advice}`)
}
