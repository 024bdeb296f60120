import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { hasCode } from '../../src/blocks/core/classify-error.ts'
import { recordingLogger } from '../../src/blocks/core/testing/recording-logger.ts'
import { type TestDure, testDure } from '../../src/entries/testing.ts'
import { type OptionsParameter, readOptionsParameters } from '../support/project/option-calls.ts'
import { blockCalls, type Call } from './block-calls.ts'
import { exemptions, incompleteCalls, otherCalls } from './other-calls.ts'

const calls = { ...blockCalls, ...otherCalls, ...incompleteCalls }
const parameters = new Map(
  readOptionsParameters(join(import.meta.dirname, '../..')).map((each) => [
    `${each.call} ${each.position}`,
    each,
  ]),
)

/** The calls that delete, change or list what their options select, and the options that select. */
const SELECTING =
  /\.(list|query|watch|runs|purge|prune|trim|erase|invalidate|retryMany|\w*[dD]eadLetters|recoverKeyspace|asyncApi)$/
const FILTER =
  /^(key|prefix|range|name|state|tags?|error|where|equals|olderThanMs|since|upTo|partitions|topics)$/

/** The calls that delete or change everything, unless they have a filter. Callers expect one for a tenant's key. */
const UNSCOPED =
  /\.(clear|purge|prune|trim|erase|collect|retryMany|(replay|discard)DeadLetters|(clear|delete)Keyspace)$|^(Queue|Saga|Topic)\.(pause|resume|remove)$/

/** What a caller may pass by mistake, such as the text of an environment variable. */
function wrongValueFor(types: readonly string[]): unknown {
  if (types.includes('unknown')) return undefined
  if (!types.includes('string')) return types.includes('boolean') ? 'false' : '1000'
  return types.includes('number') ? (types.includes('boolean') ? undefined : true) : 1000
}

function mistakesOf({ call, options }: OptionsParameter): (readonly [string, unknown])[] {
  const declared = Object.entries(options)
  return [
    ['colour', 'red'],
    ...(UNSCOPED.test(call) ? [['key', undefined] as const] : []),
    ...declared.map(([name, types]) => [name, wrongValueFor(types)] as const).filter(([, value]) => value),
    ...declared
      .filter(([name]) => SELECTING.test(call) && FILTER.test(name))
      .map(([name]) => [name, undefined] as const),
  ]
}

/** Returns the error of a call, or of the first item that it lists. A call that keeps waiting has none. */
async function errorOf(
  dure: TestDure,
  call: Call,
  options: object,
  waitMs = 5_000,
): Promise<Error | undefined> {
  const run = async (): Promise<undefined> => {
    const result = Object(await call(dure, options as never))
    await (result[Symbol.asyncIterator]?.() ?? (result.next && result))?.next()
  }
  const outcome = run().catch((error: Error) => error)
  return Promise.race([outcome, sleep(waitMs, undefined, { ref: false })])
}

const isRefusal = (error?: Error): error is Error =>
  hasCode(error, 'invalid') || hasCode(error, 'unsupported')

test('every public call with options is covered', () => {
  const uncovered = [...parameters.keys()].filter(
    (name) => !Object.hasOwn(calls, name) && !exemptions.some(([pattern]) => pattern.test(name)),
  )
  expect(uncovered, 'add these to block-calls.ts or other-calls.ts').toEqual([])
  expect(Object.keys(calls).filter((name) => !parameters.has(name))).toEqual([])
})

describe('an unknown option, a wrong type and an undefined filter are refused', () => {
  test.for([...parameters].filter(([name]) => Object.hasOwn(calls, name)))(
    '%s',
    async ([name, parameter]) => {
      const dure = await testDure({ logger: recordingLogger(), realWaitMs: 0 })
      const isIncomplete = Object.hasOwn(incompleteCalls, name)
      const errors = []
      for (const [option, value] of mistakesOf(parameter))
        errors.push({ option, value, error: await errorOf(dure, calls[name]!, { [option]: value }) })
      // An error that the call throws without a mistake, too, is not a refusal of the option.
      const control = isIncomplete ? undefined : await errorOf(dure, calls[name]!, { colour: undefined }, 100)
      const accepted = errors
        .filter(({ option, value, error }) => {
          if (!isRefusal(error) || error.message === control?.message) return true
          return (
            (isIncomplete || option === 'colour' || value === undefined) && !error.message.includes(option)
          )
        })
        .map(({ option, value, error }) => `${option}: ${value} (${error?.message ?? 'no error'})`)
      if (/colour|is undefined in/.test(`${control}`) || control instanceof TypeError)
        accepted.push(`${control}`)
      await dure.close({ timeoutMs: 0 })
      expect(accepted).toEqual([])
    },
  )
})
