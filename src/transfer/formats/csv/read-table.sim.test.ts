import { expect, test } from 'vitest'
import { exitCodes } from '../../../cli/exit-code.ts'
import { runInProcess } from '../../../cli/testing/run-in-process.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'

async function imported(stdin: string | Uint8Array, flags = '') {
  const model = new ReferenceModel()
  const run = (...args: string[]) =>
    runInProcess([...args, '--connect', '127.0.0.1:7001'], { stdin, store: () => new ReferenceStore(model) })
  const { code, stderr } = await run('import', '-', '--key', '{id}', ...flags.split(' ').filter(Boolean))
  const lines = (await run('list')).stdout.split('\n').slice(0, -1)
  return { code, stderr, values: lines.map((line) => line.split('\t')[1]) }
}

const table = 'id,name,born\n007,Zoë €,01/02/2024\n8,"a ""b""\nc",\n'
const values = [
  '{"id":"007","name":"Zoë €","born":"01/02/2024"}',
  '{"id":"8","name":"a \\"b\\"\\nc","born":""}',
]

test.for<readonly [string, string | Uint8Array, string?]>([
  ['commas', table],
  ['semicolons', table.replaceAll(',', ';')],
  ['pipes', table.replaceAll(',', '|')],
  ['a sep= line', `\ufeffsep=:\r\n${table.replaceAll(',', ':')}`],
  ['a byte order mark before a quoted header', `\ufeff${table.replace('id', '"id"')}`],
  ['tabs in UTF-16', Buffer.from(`\ufeff${table.replaceAll(',', '\t')}`, 'utf16le')],
  ['Windows-1252', Buffer.from(table.replace('€', '\x80'), 'latin1'), '--encoding windows-1252'],
  ['mixed line ends', table.replace('born\n', 'born\r\n').replace('2024\n', '2024\r').trimEnd()],
  ['empty rows', `\n,,\n${table.replace('\n', '\n\n , ,\n')},,\n`],
  ['title rows', `Members; all,,\n"Printed: May 1, 2024"\n\n${table}`],
  ['trailing separators', table.replace('born', 'born,,').replace('2024', '2024,,,')],
  ['padding', table.replaceAll(',', ', ')],
  ['a repeated header', table.replace('\n8', '\n\ufeffid,name,born\n8')],
  ['a formula that keeps leading zeros', table.replace('007', '="007"')],
  ['a quoted formula that keeps leading zeros', table.replace('007', '"=""007"""')],
  ['a comment above the header', `# Exported: 2024-05-01\n${table}`],
  ['a header of two rows', `Member,,Dates\n${table}`],
  ['a total', `${table}Total,2,\n`, '--totals skip'],
  ['no header', table.slice(table.indexOf('\n') + 1), '--columns id,name,born'],
  ['short rows', table.replace('c",', 'c"'), '--allow-short-rows'],
])('a table with %s gives the same strings', async ([_, text, flags]) => {
  expect(await imported(text, flags)).toMatchObject({ code: exitCodes.fine, values })
})

test('duplicate and empty headers get distinct names, with a warning', async () => {
  const { values, stderr } = await imported(',id,a,a,a_2\n0,1,x,5" disk,z')
  expect(values).toEqual(['{"column_1":"0","id":"1","a":"x","a_3":"5\\" disk","a_2":"z"}'])
  expect(stderr).toContain('column 4 is imported as "a_3"')
  expect(stderr).toContain('column 1 has no name')
})

test('flags match a column in another case', async () => {
  expect((await imported('ID,Price\n1,2', '--types price=number')).values).toEqual(['{"ID":"1","Price":2}'])
})

test.for(['Total,,3', 'Grand Total:,,3', 'East Total,1,3 €', ',Summe,"3,0"', '합계,,3', 'TOTAL,3'])(
  'the row %j stops the import, or is skipped',
  async (total) => {
    const text = `id,name,n\n1,a,1\n${total}\n2,b,2\n`
    const { code, stderr, values } = await imported(text)
    expect([code, values.length]).toEqual([exitCodes.usage, 1])
    expect(stderr).toContain('line 3 of stdin looks like a total')
    expect(await imported(text, '--totals skip')).toMatchObject({
      code: exitCodes.fine,
      values: { length: 2 },
    })
  },
)

test.for([
  ['Total,,3', '--totals keep'],
  ['Total,Paris,3', ''],
  ['Total Recall,,1990', ''],
])('the row %j is a record %s', async ([row, flags]) => {
  expect((await imported(`id,name,n\n${row}`, flags)).values).toHaveLength(1)
})

test('--header-line accepts a record that looks like a header, and other formulas stay text', async () => {
  const { values } = await imported('id,a\nid,="a"&"b"', '--header-line 1')
  expect(values).toEqual([JSON.stringify({ id: 'id', a: '="a"&"b"' })])
})

test('requested types keep every digit', async () => {
  const text = 'id;n;b;j\n9007199254740993;-1.234,50;TRUE;"[1, 2.0]"\n1;;no;'
  const { values } = await imported(text, '--types id=number,n=number,b=boolean,j=json --decimal comma')
  expect(values).toEqual([
    '{"id":1,"n":null,"b":false,"j":null}',
    '{"id":9007199254740993,"n":-1234.50,"b":true,"j":[1,2.0]}',
  ])
})

test.for<readonly [string | Uint8Array, string, string?]>([
  ['nr,name\n1,a', 'no header with "id" (line 1 has "nr", "name")'],
  ['id\nid;a\n1;2', 'ambiguous, line 1 or line 2'],
  ['ID,Id\n1,2', '--key is ambiguous'],
  ['id,a;id\n1,2;3', 'ambiguous, "," or ";": name it with --separator'],
  ['id,Report\nid,a,b\n1,2,3', 'ambiguous, line 1 or line 2: name it with --header-line'],
  ['id,May\n\nid,a\n1,2', 'ambiguous, line 1 or line 3'],
  ['id,May,EUR\nid,a,\n1,2,', 'ambiguous, line 1 or line 2'],
  ['id,id\n1,2', '--key is ambiguous'],
  ['id,a\r\n1,"x\r\ny"\r\n2,3,4', 'line 4 of stdin has 3 cells, but the header has 2'],
  ['id,a\n,$\n1,2', 'line 2: the key is empty'],
  ['```csv\nid,a\n1,2\n```', 'line 4 of stdin has 1 cell'],
  ['id,a\n1,(7.75)', '"(7.75)" is not a number', '--types a=number'],
  ['id,a\n1,2\nTotal: 1', 'line 3 of stdin has 1 cell'],
  ['id,a\n1,2\n2,"x\n3,y', 'line 3 of stdin starts a row that does not end'],
  ['id,a\n1,"x\n2,"y"\n', 'line 2 of stdin has a quoted cell with text after'],
  ['id,a\n,2', 'line 2: the key is empty'],
  [Buffer.from('id,a\n1,b\n2,\xeb', 'latin1'), 'line 3 of stdin is not UTF-8 text'],
  ['id,a\n1,2', 'the encoding "ansi" is unknown', '--encoding ansi'],
  ['id,a\n1,2', '--types names the column "b"', '--types b=number'],
  ['id,a\n1,007', 'column "a": "007" has leading zeros', '--types a=number'],
  ['id,a\n1,"1,234"', '--decimal', '--types a=number'],
  ['id;a\n1;1.234', '"1.234" is ambiguous', '--types a=number'],
  ['{"id":1}', '--types applies to CSV', '--types id=number'],
])('%j is refused: %s', async ([text, message, flags]) => {
  expect(await imported(text, flags)).toMatchObject({
    code: exitCodes.usage,
    stderr: expect.stringContaining(message),
  })
})

test.for([
  'id\tn\n1\t"\n2\t"\n3\tx\n',
  'id,n,m\r\n1,",a\r\n2,x,b\r\n\r\n3,",c\r\n',
  'n\tid\n"\t1\n"\t2\nx\t3\n',
])('ditto marks that merge the rows of %j stop the import', async (text) => {
  expect((await imported(text)).stderr).toMatch(
    /error +line 2 of stdin has a quoted cell .* --literal-quotes/,
  )
  expect((await imported(text, '--multiline-cells')).stderr).not.toContain('seems to contain')
  const { values, stderr } = await imported(text, '--literal-quotes')
  expect(values).toHaveLength(3)
  expect(stderr).not.toContain('warning')
})

test.for([table, 'id,address,n\n1,"1 Main St\nSalem, OR",2\n', 'id\n"a\nb"\n'])(
  'the multi-line cell in %j needs no flag',
  async (text) => {
    expect((await imported(text)).stderr).not.toContain('--literal-quotes')
  },
)
