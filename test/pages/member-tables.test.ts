import { expect, test } from 'vitest'
import { type Types, withTables } from './member-tables.ts'

const signal = { name: 'signal', type: 'AbortSignal', isRequired: false, meaning: 'Aborts.' }
const types: Types = new Map([
  ['Call', [signal]],
  ['Put', [signal, { name: 'ttlMs', type: 'number', isRequired: true, meaning: '`1 | 2`' }]],
  ['Job', [{ name: 'snooze', type: '', isRequired: true, parameters: 'delayMs', meaning: 'Waits.' }]],
  ['Bare', [{ ...signal, meaning: '' }]],
])
const rowsOf = (marker: string) => withTables(`<!-- ${marker} -->\n<!-- end -->`, types).match(/^\| `.*/gm)

test('a marker selects and orders the rows', () => {
  const ttl = '| `ttlMs` (required) | `1 \\| 2` |'
  expect(rowsOf('options: Put -Call')).toEqual([ttl])
  expect(rowsOf('options: Put.ttlMs Put')).toEqual([ttl, '| `signal` | Aborts. |'])
  expect(rowsOf('options: Put.ttlMs?')).toEqual([ttl.replace(' (required)', '')])
  expect(rowsOf('members: Job')).toEqual(['| `snooze(delayMs)` | Waits. |'])
})

test('a rewrite replaces a stale description, and keeps links and the surrounding text', () => {
  const page = (meaning: string) =>
    `Before\n\n<!-- options: Call -->\n\n| Option | Meaning |\n| --- | --- |\n| [\`signal\`](a.md#b) | ${meaning} |\n\n<!-- end -->\n\nAfter\n`
  expect(withTables(page('Stale.'), types)).toBe(page('Aborts.'))
})

test('an unknown name, a missing comment and a missing end are errors', () => {
  expect(() => rowsOf('options: Missing')).toThrow('names Missing')
  expect(() => rowsOf('options: Put -Put.ttl')).toThrow('names -Put.ttl')
  expect(() => rowsOf('options: Bare')).toThrow('no doc comment')
  expect(() => withTables('<!-- options: Call -->\n\nText\n\n<!-- end -->', types)).toThrow('has no end')
})
