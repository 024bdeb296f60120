import { DureError } from '../../foundation/errors.ts'
import type { KeyTypes } from './shard-map.ts'

/** The types that accept several spellings of a value, and print one. Only that one hashes to the slot of its rows. */
export type SpelledType = 'uuid' | 'integer'

const PRINTED = /^(0|-?[1-9]\d*|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12})$/
const ANY_UUID = /^\{?([\da-f]-?){32}\}?$/i
const ANY_INTEGER = /^\s*[+-]?\d+(\.0*)?\s*$/
const INTEGER_TYPE = /^((tiny|small|medium|big)?int(eger)?(\(\d+\))?( unsigned)?|numeric\(\d+,0\))$/

const ADVICE: Readonly<Record<SpelledType, string>> = {
  uuid: 'in lower case, with its four hyphens and without braces',
  integer: 'without leading zeros, a plus sign, spaces or decimals',
}

/** Returns the type that would accept `id`, but print it differently. */
export function misspelledTypeOf(id: string): SpelledType | undefined {
  if (PRINTED.test(id)) return undefined
  if (ANY_UUID.test(id)) return 'uuid'
  return ANY_INTEGER.test(id) ? 'integer' : undefined
}

function spelledTypeOf(columnType: string): SpelledType | undefined {
  if (columnType === 'uuid') return 'uuid'
  return INTEGER_TYPE.test(columnType) ? 'integer' : undefined
}

/** Whether a shard key has this type, and none has a type such as text, which could store the id as it is spelled. */
export function rulesOutMisspelling(keyTypes: KeyTypes | undefined, type: SpelledType): boolean {
  const declared = Object.values(keyTypes ?? {})
    .flat()
    .map(spelledTypeOf)
  return declared.includes(type) && !declared.includes(undefined)
}

export function refuseMisspelling(id: string, type: SpelledType): never {
  throw new DureError(
    'invalid',
    `on(${JSON.stringify(id)}) would miss rows, because the database prints this ${type} differently: pass it ${ADVICE[type]}. If the type of the shard key has changed, call rebalance`,
  )
}
