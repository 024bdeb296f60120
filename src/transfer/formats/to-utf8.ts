import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { peek } from './peek.ts'

export const ENCODING_ADVICE =
  'save the file as UTF-8, or name its encoding, such as --encoding windows-1252 (Western Europe), shift_jis or euc-kr'

/** Windows names of code pages that the Encoding Standard lists under another label. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['cp932', 'shift_jis'],
  ['cp936', 'gbk'],
  ['cp949', 'euc-kr'],
  ['cp950', 'big5'],
  ['latin-1', 'latin1'],
])

const SIGNATURE_BYTES = 4

/** The first bytes, in hexadecimal, of files that are passed by mistake. */
const UNREADABLE = [
  [/^1f8b/, 'compressed with gzip: zcat FILE | dure import - --key TEMPLATE'],
  [/^504b0304/, 'a ZIP archive or a spreadsheet: unpack the archive, or save the sheet as CSV'],
  [/^d0cf11e0/, 'an Excel workbook: save the sheet as CSV'],
  [/^(fffe0000|0000feff)/, 'in UTF-32: save it as UTF-8'],
] as const

/**
 * The content of a text file as UTF-8. A byte order mark overrides `label`, which names the file's encoding. UTF-8 is
 * passed through, and the caller validates it.
 *
 * Errors: `invalid` for an unknown encoding, for bytes that are invalid in it, and for workbooks and compressed files.
 */
export async function* toUtf8(
  chunks: AsyncIterable<Uint8Array>,
  source: string,
  label = 'utf-8',
): AsyncGenerator<Uint8Array> {
  // Node's own `euc-kr` lacks the 8,822 syllables that CP949 adds, and decodes some of them as other characters.
  const { TextDecoder, getBOMEncoding, normalizeEncoding } = await import('@exodus/bytes/encoding.js')
  const named = normalizeEncoding(ALIASES.get(label.toLowerCase()) ?? label)
  if (named === null || named === 'replacement') {
    const advice = 'use a name such as windows-1252, windows-1251, macintosh, shift_jis, gbk or euc-kr'
    refuse(`the encoding ${JSON.stringify(label)} is unknown: ${advice}`)
  }
  const { beginning, all } = await peek(chunks, (bytes) => bytes.length >= SIGNATURE_BYTES)
  const signature = beginning.subarray(0, SIGNATURE_BYTES)
  for (const [pattern, problem] of UNREADABLE)
    if (pattern.test(Buffer.from(signature).toString('hex'))) refuse(`${source} is ${problem}`)
  const encoding = getBOMEncoding(signature) ?? named
  if (signature.includes(0) && !encoding.startsWith('utf-16')) {
    const advice = 'save it as UTF-8, or add --encoding utf-16le or utf-16be'
    refuse(`${source} has zero bytes, like UTF-16 without a byte order mark: ${advice}`)
  }
  if (encoding === 'utf-8') return yield* all
  const decoder = new TextDecoder(encoding, { fatal: true })
  const decode = (chunk?: Uint8Array): Uint8Array => {
    try {
      return utf8(decoder.decode(chunk, { stream: chunk !== undefined }))
    } catch {
      return refuse(`${source} is not valid ${encoding}: ${ENCODING_ADVICE}`)
    }
  }
  for await (const chunk of all) yield decode(chunk)
  yield decode()
}

function refuse(message: string): never {
  throw new DureError('invalid', message)
}
