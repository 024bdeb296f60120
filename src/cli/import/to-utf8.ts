import { TextDecoder } from 'node:util'
import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'

/** Number of bytes needed to detect the encoding. */
const BEGINNING_BYTES = 4

/**
 * The content of a JSON file as UTF-8. Reads UTF-8 and UTF-16, the encodings in which editors and PowerShell save text.
 *
 * Errors: `invalid`, with the name of the format, for UTF-32 and compressed files.
 */
export async function* toUtf8(chunks: AsyncIterable<Uint8Array>, source: string): AsyncGenerator<Uint8Array> {
  let decoder: TextDecoder | undefined
  let isFirst = true
  for await (const chunk of withWholeBeginning(chunks)) {
    if (isFirst) decoder = utf16Decoder(chunk, source)
    isFirst = false
    yield decoder === undefined ? chunk : decode(decoder, chunk, source)
  }
  if (decoder !== undefined) yield decode(decoder, undefined, source)
}

/** Rechunks the input so that the first chunk has at least `BEGINNING_BYTES`, unless the whole input is shorter. */
async function* withWholeBeginning(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let beginning: Uint8Array = new Uint8Array()
  for await (const chunk of chunks) {
    if (beginning.length >= BEGINNING_BYTES) {
      yield chunk
      continue
    }
    beginning = concatBytes([beginning, chunk])
    if (beginning.length >= BEGINNING_BYTES) yield beginning
  }
  if (beginning.length < BEGINNING_BYTES) yield beginning
}

/**
 * Returns undefined for UTF-8. JSON starts with an ASCII character, so zero bytes reveal the encoding even without a
 * byte order mark.
 */
function utf16Decoder(beginning: Uint8Array, source: string): TextDecoder | undefined {
  const refuse = (found: string, advice: string): never => {
    throw new DureError('invalid', `${source} is ${found}: ${advice}`)
  }
  const [a, b, c, d] = beginning
  if (a === 0x1f && b === 0x8b) refuse('compressed with gzip', 'zcat FILE | dure import - --key TEMPLATE')
  if (a === 0x50 && b === 0x4b) refuse('a ZIP archive or a spreadsheet', 'import a JSON file from it')
  const isUtf32 = (a === 0 && b === 0) || (c === 0 && d === 0)
  if (isUtf32 && beginning.some((byte) => byte !== 0)) refuse('in UTF-32', 'save it as UTF-8')
  if ((a === 0xff && b === 0xfe) || (a !== 0 && b === 0)) return new TextDecoder('utf-16le', { fatal: true })
  if ((a === 0xfe && b === 0xff) || (a === 0 && b !== 0)) return new TextDecoder('utf-16be', { fatal: true })
  return undefined
}

/** Pass `undefined` as the chunk to flush the decoder. */
function decode(decoder: TextDecoder, chunk: Uint8Array | undefined, source: string): Uint8Array {
  try {
    return utf8(decoder.decode(chunk, { stream: chunk !== undefined }))
  } catch (cause) {
    const message = `${source} begins as UTF-16, but not all of it is: save it as UTF-8`
    throw new DureError('invalid', message, { cause })
  }
}
