import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { readOptionChecks, readVirtualOptionChecks } from '../../support/project/read-option-checks.ts'
import { previousRelease } from '../../support/releases/release.ts'
import { checkRecentOptions } from './rules/recent-options.ts'

const root = join(import.meta.dirname, '../../..')

test('every option that a call has gained since the previous release is listed as recent', () => {
  const path = `test/compatibility/options/testdata/${previousRelease}.txt`
  const record = { path, text: readFileSync(join(root, path), 'utf8') }
  expect(checkRecentOptions(readOptionChecks(root), record)).toEqual([])
})

describe('the rule', () => {
  const check = (code: string, record: string): string[] =>
    checkRecentOptions(
      readVirtualOptionChecks({
        'src/check.ts': `
          export const callNames = { signal: true } as const
          export function checkOptionNames(options, { call, names, recent }) {
            checkNames(\`the options of \${call}\`, options, names, undefined, recent)
          }
          checkOptionNames({}, { call: 'lock', names: callNames })`,
        'src/a.ts': `import { callNames, checkOptionNames } from './check.ts'\n${code}`,
      }),
      { path: 'record.txt', text: record },
    )
  const QUEUE = 'the options of queue: keepMs signal\n'
  const queue = (rules: string): string => `checkOptionNames({}, { call: 'queue', ${rules} })`

  test('reports a new option, and says where to list it', () => {
    expect(check(queue('names: { ...callNames, keepMs: true, description: true }'), QUEUE)).toEqual([
      expect.stringMatching(/^src\/a.ts:2 adds "description" to the options of queue, .* `recent`/),
    ])
  })

  test('accepts a new option that is listed as recent', () => {
    const code = `const added = { description: true }
      const rules = { recent: [...Object.keys(added)] }
      ${queue('names: { keepMs: true, ...added }, ...rules')}`
    expect(check(code, QUEUE)).toEqual([])
  })

  test('reports an option that comes from a shared list', () => {
    expect(check(queue('names: { ...callNames }'), 'the options of queue: keepMs\n')).toEqual([
      expect.stringContaining('adds "signal"'),
    ])
  })

  test('distinguishes the callers of a helper', () => {
    const code = `class Blobs {
        put() { this.#check('put', { ttlMs: true }) }
        get() { this.#check('get', { ttlMs: true }) }
        #check(method, names) { checkOptionNames({}, { call: \`blobs.\${method}\`, names }) }
      }`
    expect(check(code, 'the options of blobs.get:\nthe options of blobs.put: ttlMs\n')).toEqual([
      expect.stringContaining('src/a.ts:4 adds "ttlMs" to the options of blobs.get'),
    ])
  })

  test('distinguishes direct calls of checkNames by their function', () => {
    const code = `function retry() { checkNames('the options', {}, { tx: true }) }
      function cancel() { checkNames('the options', {}, { tx: true }) }`
    expect(check(code, 'the options in cancel: tx\nthe options in retry:\n')).toEqual([
      expect.stringContaining('adds "tx" to the options in retry'),
    ])
  })

  test('accepts any option of a new call', () => {
    expect(check(queue('names: { description: true }'), '')).toEqual([])
  })

  test('reports a released check that it cannot find', () => {
    expect(check('', QUEUE)).toEqual([expect.stringContaining('record.txt lists "the options of queue"')])
  })

  test('throws for names that it cannot read', () => {
    expect(() => check(queue('names: JSON.parse("{}")'), QUEUE)).toThrow('src/a.ts:2 provides option names')
  })
})
