import { RESPONSE_BYTES_MAX } from '../blocks/service/incoming/stored-response.ts'

type Chunks = AsyncIterator<Uint8Array | string>

/** Reads a response body to its end. If it is too large to store, reading stops, and `rest` yields the remainder. */
export async function readAhead(
  body: AsyncIterable<Uint8Array | string>,
): Promise<{ readonly bytes: Buffer; readonly rest?: Chunks }> {
  const iterator = body[Symbol.asyncIterator]()
  const chunks: Buffer[] = []
  for (let sizeBytes = 0; sizeBytes <= RESPONSE_BYTES_MAX; sizeBytes += chunks.at(-1)!.length) {
    const { done, value } = await iterator.next()
    if (done) return { bytes: Buffer.concat(chunks) }
    // The chunk is copied, because its source may reuse it.
    chunks.push(Buffer.from(value))
  }
  return { bytes: Buffer.concat(chunks), rest: iterator }
}

/**
 * Returns a stream of the whole response body: the `bytes` that `readAhead` has read, followed by the unread `rest`.
 */
export const resumedStream = (bytes: Uint8Array, rest: Chunks): ReadableStream<Uint8Array> =>
  new ReadableStream({
    start: (controller) => controller.enqueue(bytes),
    async pull(controller) {
      const { done, value } = await rest.next()
      if (done) controller.close()
      else controller.enqueue(Buffer.from(value))
    },
    cancel: async (reason) => void (await rest.return?.(reason)),
  })
