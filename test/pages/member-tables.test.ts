import { expect, test } from 'vitest'
import { splitDefault } from '../support/project/defaults.ts'
import { type Types, withTables } from '../support/project/member-tables.ts'

const signal = { name: 'signal', type: 'AbortSignal', isRequired: false, meaning: 'Aborts.' }
const types: Types = new Map([
  ['Call', [signal]],
  ['Put', [signal, { name: 'ttlMs', type: 'number', isRequired: true, meaning: '`1 | 2`' }]],
  ['Job', [{ name: 'snooze', type: '', isRequired: true, parameters: 'delayMs', meaning: 'Waits.' }]],
  ['Bare', [{ ...signal, meaning: '' }]],
])
const rowsOf = (marker: string) => withTables(`<!-- ${marker} -->\n<!-- end -->`, types).match(/^\| `.*/gm)

test('a marker selects and orders the rows', () => {
  const ttl = '| `ttlMs` (required) | `number` |  | `1 \\| 2` |'
  expect(rowsOf('options: Put -Call')).toEqual([ttl])
  expect(rowsOf('options: Put.ttlMs Put')).toEqual([ttl, '| `signal` | `AbortSignal` |  | Aborts. |'])
  expect(rowsOf('options: Put.ttlMs?')).toEqual([ttl.replace(' (required)', '')])
  expect(rowsOf('members: Call Job')).toEqual([
    '| `signal` | `AbortSignal` | Aborts. |',
    '| `snooze(delayMs)` | method | Waits. |',
  ])
  expect(rowsOf('members: Job')).toEqual(['| `snooze(delayMs)` | Waits. |'])
})

test('a rewrite replaces a stale description, and keeps links and the surrounding text', () => {
  const page = (meaning: string) =>
    `Before\n\n<!-- options: Call -->\n\n| Option | Type | Default | Meaning |\n| --- | --- | --- | --- |\n| [\`signal\`](a.md#b) | \`AbortSignal\` |  | ${meaning} |\n\n<!-- end -->\n\nAfter\n`
  expect(withTables(page('Stale.'), types)).toBe(page('Aborts.'))
})

test('a method gets its signature and its doc comment, which a rewrite replaces', () => {
  const page = (meaning: string) =>
    `<!-- method: Job.snooze -->\n\n\`snooze(delayMs)\`\n\n${meaning}\n\n<!-- end -->\n\nAfter\n`
  expect(withTables('<!-- method: Job.snooze -->\n<!-- end -->\n\nAfter\n', types)).toBe(page('Waits.'))
  expect(withTables(page('Stale.'), types)).toBe(page('Waits.'))
  expect(() => withTables('<!-- method: Job.snooze -->\n\nText\n', types)).toThrow('has no end')
})

test('an unknown name, a missing comment and a missing end are errors', () => {
  expect(() => rowsOf('options: Missing')).toThrow('names Missing')
  expect(() => rowsOf('options: Put -Put.ttl')).toThrow('names -Put.ttl')
  expect(() => rowsOf('options: Bare')).toThrow('no doc comment')
  expect(() => withTables('<!-- options: Call -->\n\nText\n\n<!-- end -->', types)).toThrow('has no end')
})

test.for([
  ['Maximum attempts (default 5).', '5', 'Maximum attempts.'],
  ['The page size (default 1,000, at most 10,000).', '1,000', 'The page size (at most 10,000).'],
  ['Faults to inject (none by default).', 'none', 'Faults to inject.'],
  ['The schema; `dure` by default. It is created.', '`dure`', 'The schema. It is created.'],
  ['With `skip`, it adds no job. The default is `allow`.', '`allow`', 'With `skip`, it adds no job.'],
  ['`stop` (the default) ends it.', '`stop`', '`stop` (the default) ends it.'],
  ['By default, all jobs are listed.', 'see meaning', 'By default, all jobs are listed.'],
  ['The default export of `pg`.', '', 'The default export of `pg`.'],
])('the default of "%s" is "%s"', ([comment, defaultValue, meaning]) => {
  expect(splitDefault(comment!)).toEqual({ defaultValue, meaning })
})
