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
    ? source.listenerCount('readable') > 0 || (source.readableDidRead && !mayBeRestored(source))
    : usedIterators.has(source) ||
      Readable.isDisturbed(source as Readable) ||
      (source as ReadableStream).locked === true

/** The properties by which a file stream, a socket or an HTTP message shows how many bytes it has. */
interface CountedStream extends Readable {
  readonly bytesRead?: number
  readonly headers?: { readonly 'content-length'?: string }
}

/** A reader may put its bytes back with `unshift`, as after detecting a file type. Only a count of the bytes can prove that. */
const mayBeRestored = (stream: CountedStream): boolean =>
  !stream.readableFlowing &&
  !stream.readableEnded &&
  (stream.bytesRead === stream.readableLength || stream.headers?.['content-length'] !== undefined)

/** A Node stream has no lock, so a reader may join later. Each read emits `data`, whichever reader makes it. */
async function* everyPieceOf(stream: CountedStream): AsyncGenerator<unknown> {
  const contentLength = stream.readableDidRead ? stream.headers?.['content-length'] : undefined
  let sizeBytes = 0
  let missedPieces = 0
  const count = (): void => void missedPieces++
  stream.on('data', count)
  try {
    for await (const piece of stream) {
      if (--missedPieces > 0) refuseSource()
      sizeBytes += piece?.length
      yield piece
    }
    if (missedPieces > 0 || (contentLength !== undefined && sizeBytes !== Number(contentLength)))
      refuseSource()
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
