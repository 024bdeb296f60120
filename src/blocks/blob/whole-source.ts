import { Readable } from 'node:stream'
import { refuseArgument } from '../../ports/key-value/limits.ts'

type Pieces = Iterable<unknown> | AsyncIterable<unknown>

const usedIterators = new WeakSet<object>()

/**
 * Refuses a source that has another reader. Such a source ends without an error, so a part of it would be stored as
 * the whole blob. A source that is refused at the call is left untouched for its reader.
 */
export function wholeSource(source: Pieces): Pieces {
  if (hasOtherReader(source)) refuseSource()
  if ('next' in source) usedIterators.add(source)
  return source instanceof Readable ? everyPieceOf(source) : source
}

const hasOtherReader = (source: Pieces): boolean =>
  source instanceof Readable
    ? source.readableDidRead || source.listenerCount('readable') > 0
    : usedIterators.has(source) ||
      Readable.isDisturbed(source as Readable) ||
      (source as ReadableStream).locked === true

/** A Node stream has no lock, so a reader may join later. Each read emits `data`, whichever reader makes it. */
async function* everyPieceOf(stream: Readable): AsyncGenerator<unknown> {
  let missedPieces = 0
  const count = (): void => void missedPieces++
  stream.on('data', count)
  try {
    for await (const piece of stream) {
      if (--missedPieces > 0) refuseSource()
      yield piece
    }
    if (missedPieces > 0) refuseSource()
  } finally {
    stream.off('data', count)
  }
}

function refuseSource(): never {
  refuseArgument(
    'the source has already been read, or has another reader',
    'create a new stream or iterator for each put. To store what is left of a stream, pass its iterator() or values()',
  )
}
