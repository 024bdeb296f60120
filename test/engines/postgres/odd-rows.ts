import { expect } from 'vitest'
import { encodeJob, jobKey, NEVER, rowKey } from '../../../src/blocks/queue/job-rows.ts'
import { rowKey as sagaKey } from '../../../src/blocks/saga/storage/saga-rows.ts'
import { concatBytes, utf8 } from '../../../src/foundation/bytes.ts'
import { PAGE_MARK } from '../../../src/ports/key-value/outcome-page.ts'

const MALFORMED = expect.stringContaining('malformed')

/** Writes rows that Dure never would, and expects the views to show them without an error. */
export async function expectOddRows(
  query: (text: string, values?: unknown[]) => Promise<unknown[]>,
  encoding: string,
): Promise<void> {
  const mark = encoding === 'UTF8' ? '\ufffd' : '?'
  const put = (key: Uint8Array, value: Uint8Array | string) =>
    query(`insert into dure.entry values (decode($1, 'hex'), decode($2, 'hex'), 1)`, [
      Buffer.from(key).toString('hex'),
      Buffer.from(value).toString('hex'),
    ])
  const json = (value: unknown) => utf8(JSON.stringify(value))
  const data: [stored: Uint8Array, shown: unknown][] = [
    [json({ 'a\0': '\\\0\\u0000', n: 1 }), { [`a${mark}`]: `\\${mark}\\u0000`, n: 1 }],
    [json(['\ud83d', '\ude00x']), [mark, `${mark}x`]],
    [json('주문'), encoding === 'LATIN1' ? mark : '주문'],
    [concatBytes([utf8('["\\\\'), Uint8Array.of(0xff), utf8('"]')]), [`\\${mark}`]],
    [Uint8Array.of(0x61, 0, 0xc3), `a${mark}${mark}`],
    [utf8('{"a":'), '{"a":'],
    [utf8('1e999999'), '1e999999'],
    [utf8(''), ''],
    [utf8(' '), null],
  ]
  for (const [at, [stored]] of data.entries()) {
    const job = { id: `${at}`, priority: 0, dueAt: NEVER, addedAt: 1, begun: 1, errors: ['', '\0'] as const }
    await put(jobKey('data', job), encodeJob(job, stored))
  }
  expect(
    await query(`select data, state, error, due_at = 'infinity' as is_never from dure.jobs order by id`),
  ).toEqual(data.map(([, shown]) => ({ data: shown, state: 'delayed', error: mark, is_never: true })))

  const fields = ['addedAt', 'begun', 'priority', 'failedAt', 'expiresAt', 'errors', 'debounce', 'group']
  const runFields = ['phase', 'version', 'startedAt', 'dueAt', 'endedAt', 'waitsFor', 'stuck', 'owner']
  const values = [
    ...['', '\n', 'text', '[]\n', '7', '\xff\0\n'].map((value) => Buffer.from(value, 'latin1')),
    ...['"x"', '1e300', '-1e300', '0.5', '[[]]', '{}', 'null', 'true'].flatMap((odd) => {
      const record = [...fields, ...runFields].map((field) => `"${field}":${odd}`)
      return [
        `{"id":"a",${record},"job":[${odd},${odd},${odd}]}\n`,
        `{${record},"phase":"running","job":${odd}}`,
      ]
    }),
  ]
  for (const [at, value] of values.entries()) {
    for (const kind of ['job', 'run', 'dead', 'end'] as const)
      await put(rowKey('odd', kind, `${kind}${at}`), value)
    await put(rowKey('odd', 'end', `0abcdef${PAGE_MARK}${at}`), value)
    await put(sagaKey('odd', 'run', `${at}`), value)
    await put(sagaKey('odd', 'log', `${at}`, ''), value)
    await put(sagaKey('odd', 'end', `${at}`), value)
  }
  for (const key of ['+queue\0odd', '+queue\0o\xff\0dead\0\xff\0', '+queue\0odd\0group\0', '+saga\0odd'])
    await put(Buffer.from(key, 'latin1'), '')
  await query(
    `insert into dure.staged (cost, keys, requests) values (1, '{}', '7'), (1, '{}', '[{"operations":[{"kind":"put","key":"!"}]}]')`,
  )
  expect(await query('select * from dure.jobs')).toHaveLength(data.length + 4 * values.length + 1)
  expect(await query('select * from dure.saga_runs')).toHaveLength(values.length)
  expect(await query(`select state, error from dure.jobs where id ~ '^[a-z]+2$' order by id`)).toEqual(
    ['failed', 'failed', 'waiting', 'waiting'].map((state) => ({ state, error: MALFORMED })),
  )
  expect(await query(`select state, error from dure.saga_runs where id = '2'`)).toEqual([
    { state: 'stuck', error: MALFORMED },
  ])
}
