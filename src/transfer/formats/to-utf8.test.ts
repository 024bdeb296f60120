import { expect, test } from 'vitest'
import { readRecords } from './read-records.ts'
import { toUtf8 } from './to-utf8.ts'

const json = '{"id":"a","name":"Zoë"}\n{"id":"b","name":"日本 👩‍🎨"}\n'
const utf16le = Buffer.from(`\ufeff${json}`, 'utf16le')

async function read(bytes: Uint8Array, chunkBytes: number, encoding?: string): Promise<string> {
  async function* chunks() {
    for (let i = 0; i < bytes.length; i += chunkBytes) yield bytes.subarray(i, i + chunkBytes)
  }
  let text = ''
  for await (const { json } of readRecords(toUtf8(chunks(), 'a.jsonl', encoding), 'a.jsonl'))
    text += `${json}\n`
  return text
}

test.for([
  ['UTF-8', Buffer.from(json)],
  ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${json}`)],
  ['UTF-8, joined from files with byte order marks', Buffer.from(`\ufeff${json.replace('\n', '\n\ufeff')}`)],
  ['UTF-16LE', utf16le],
  ['UTF-16BE', Buffer.from(utf16le).swap16()],
  ['CRLF', Buffer.from(json.replaceAll('\n', '\r\n'))],
  ['CR', Buffer.from(json.replaceAll('\n', '\r'))],
  ['blank lines', Buffer.from(`\n  \n${json}\n \n\n`)],
] as const)('%s is read, however it is cut', async ([_, bytes]) => {
  for (const chunkBytes of [1, 3, 1_000]) expect(await read(bytes, chunkBytes)).toBe(json)
})

test.for([
  ['UTF-32', Buffer.from('fffe00007b000000', 'hex'), 'a.jsonl is in UTF-32: save it as UTF-8'],
  ['gzip', Buffer.from('1f8b080000000000', 'hex'), 'a.jsonl is compressed with gzip: zcat'],
  ['ZIP', Buffer.from('PK\x03\x04'), 'a.jsonl is a ZIP archive or a spreadsheet'],
  ['half a UTF-16 file', utf16le.subarray(0, 21), 'a.jsonl is not valid utf-16le'],
  ['UTF-16 without a byte order mark', utf16le.subarray(2), 'add --encoding utf-16le or utf-16be'],
  ['Windows-1252', Buffer.from('{"id":"Zo\xeb"}', 'latin1'), 'record 1 of a.jsonl is not UTF-8 text'],
  // In Shift JIS, the last byte of the character 表 is 0x5c, an ASCII backslash.
  ['Shift JIS', Buffer.from('{"id":"\x95\x5c"}\n', 'latin1'), 'record 1 of a.jsonl is not UTF-8 text'],
  ['a file cut in a letter', Buffer.from(json).subarray(0, 21), 'it ends in the middle of record 1'],
] as const)('%s is refused by name', async ([_, bytes, message]) => {
  await expect(read(bytes, 1_000)).rejects.toThrow(message)
})

test('--encoding names UTF-16 without a byte order mark, and a mark overrides it', async () => {
  expect(await read(utf16le.subarray(2), 3, 'utf-16le')).toBe(json)
  expect(await read(Buffer.from(utf16le.subarray(2)).swap16(), 3, 'utf-16be')).toBe(json)
  for (const marked of [utf16le, Buffer.from(`\ufeff${json}`)])
    expect(await read(marked, 3, 'cp949')).toBe(json)
})

// The bytes are from Python's codecs.
test.for([
  ['euc-kr', '똠양꿍', '8c63bee7b2e1'],
  ['cp949', '커피샾 김설믜 €', 'c4bfc7c798de20b1e8bcb392de20a2e6'],
  ['windows-1252', '€“”‘’', '8093949192'],
  ['cp932', '表①髙～ｱ', '955c8740eee08160b1'],
  ['gbk', '朱镕基', 'd6ece946bbf9'],
  ['gb18030', '𠮷', '9534b235'],
  ['cp950', '許功蓋碁€', 'b35ca55cbb5cf9d6a3e1'],
  ['big5', '嘅𨋢', '9def9df2'],
  ['iso-8859-16', 'șț', 'bafe'],
] as const)('%s decodes %s at any chunk size', async ([encoding, text, hex]) => {
  const bytes = Buffer.concat([Buffer.from('{"id":"'), Buffer.from(hex, 'hex'), Buffer.from('"}')])
  for (const chunkBytes of [1, 3, 1_000])
    expect(await read(bytes, chunkBytes, encoding)).toBe(`{"id":"${text}"}\n`)
})

test.for([
  ['euc-kr', '\x8c"}\n'],
  ['euc-kr', '\xb0\n'],
  ['euc-kr', '\xb0'],
  ['shift_jis', '\x81"}'],
  ['gbk', '\xff"}'],
  ['big5', '\x80"}'],
  ['windows-1253', '\xaa"}'],
] as const)('invalid %s is rejected by name (%#)', async ([encoding, end]) => {
  const bytes = Buffer.from(`{}\n{"id":"${end}`, 'latin1')
  for (const chunkBytes of [1, 3, 1_000])
    await expect(read(bytes, chunkBytes, encoding)).rejects.toThrow(`a.jsonl is not valid ${encoding}`)
})
