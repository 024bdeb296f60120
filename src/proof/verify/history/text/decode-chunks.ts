import { HistoryError } from '../history-error.ts'

/** The input of a history: UTF-8 bytes or strings, split at any point. */
export type HistoryChunks = Iterable<Uint8Array | string>

/** Decodes chunks that may be split inside a character, and strips a byte order mark. */
export function* decodeChunks(chunks: HistoryChunks): Generator<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  let linesBefore = 0
  let isFirst = true
  for (const chunk of chunks) {
    const text = typeof chunk === 'string' ? chunk : decode(decoder, chunk, linesBefore)
    if (text === '') continue
    yield isFirst && text.charCodeAt(0) === 0xfeff ? text.slice(1) : text
    isFirst = false
    linesBefore += linesIn(text)
  }
  // Flush the decoder. It throws if the input ended in the middle of a character.
  yield decode(decoder, undefined, linesBefore)
}

function decode(
  decoder: InstanceType<typeof TextDecoder>,
  chunk: Uint8Array | undefined,
  linesBefore: number,
): string {
  try {
    return chunk === undefined ? decoder.decode() : decoder.decode(chunk, { stream: true })
  } catch {
    // Find the line of the invalid bytes by decoding the chunk again leniently, which replaces them with U+FFFD. The
    // strict decoder reports no position.
    const text = chunk === undefined ? '' : new TextDecoder().decode(chunk)
    const place = text.indexOf('\ufffd')
    throw new HistoryError({
      found: 'bytes that are not UTF-8',
      expected: 'text in UTF-8',
      advice: 'Histories are text: unpack compressed files, and convert other encodings, first.',
      line: linesBefore + linesIn(place === -1 ? '' : text.slice(0, place)) + 1,
    })
  }
}

function linesIn(text: string): number {
  let lines = 0
  for (let at = text.indexOf('\n'); at !== -1; at = text.indexOf('\n', at + 1)) lines++
  return lines
}
