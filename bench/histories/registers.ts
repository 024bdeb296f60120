import { Draw } from '../load/keys.ts'

/** The number of clients that share a key, each with one call in flight. */
const PROCESSES = 8
const VALUES = 5

/**
 * Generates put, append and get calls on strings under many keys, in Porcupine's key-value format. Each takes effect
 * atomically between its invocation and its completion. Eight clients share a key, and one call in 400 never returns,
 * which makes the history hard to check.
 */
export function* keyValueLines(keys: number, operationsPerKey: number, seed: number): Generator<string> {
  const draw = new Draw(seed)
  const texts = Array.from({ length: keys }, () => '')
  const left = Array.from({ length: keys }, () => operationsPerKey)
  interface Call {
    readonly f: 'get' | 'put' | 'append'
    readonly value: string
    answer: string | undefined
  }
  const open: (Call | undefined)[] = Array.from({ length: keys * PROCESSES })
  const processes = open.map((_, slot) => slot)
  let busy = keys * operationsPerKey
  while (busy > 0) {
    const slot = draw.below(open.length)
    const key = Math.floor(slot / PROCESSES)
    const call = open[slot]
    const process = processes[slot]!
    if (call === undefined) {
      if (left[key] === 0) continue
      left[key]!--
      const f = (['get', 'put', 'append'] as const)[draw.below(3)]!
      const value = f === 'get' ? '' : String(draw.below(VALUES))
      open[slot] = { f, value, answer: undefined }
      yield line(process, 'invoke', f, key, f === 'get' ? 'nil' : `"${value}"`)
    } else if (call.answer === undefined) {
      call.answer = texts[key]!
      if (call.f === 'put') texts[key] = call.value
      // Resets the string, so that it does not grow without bound.
      if (call.f === 'append') texts[key] = texts[key]! + call.value
    } else {
      open[slot] = undefined
      busy--
      if (draw.below(400) === 0) processes[slot] = process + open.length
      else yield line(process, 'ok', call.f, key, `"${call.f === 'get' ? call.answer : call.value}"`)
    }
  }
}

const line = (process: number, type: string, f: string, key: number, value: string): string =>
  `{:process ${process}, :type :${type}, :f :${f}, :key "${key}", :value ${value}}\n`
