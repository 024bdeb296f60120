import type * as Driver from '@platformatic/kafka'
import type { fetchV17, Reader, RecordsBatch } from '@platformatic/kafka'

/** From this version on, a fetch names a topic by its id. */
export const FETCH_BY_ID = 13
/** A batch begins with its first offset (8 bytes) and the length of the rest (4 bytes). */
const [LENGTH_AT, HEAD_BYTES] = [8, 12]

type ParsedPartition = Pick<
  fetchV17.FetchResponsePartition,
  'partitionIndex' | 'errorCode' | 'highWatermark' | 'lastStableOffset' | 'abortedTransactions'
> & { readonly records: Iterable<RecordsBatch> }

export interface FetchResponse {
  readonly throttleTimeMs: number
  readonly errorCode: number
  readonly responses: readonly { readonly partitions: readonly ParsedPartition[] }[]
}

/**
 * Parses a fetch response of version 12 to 17. Each batch is decompressed when it is iterated. The driver's parser
 * decompresses all at once, which can take hundreds of megabytes.
 */
export function parseFetchResponse(driver: typeof Driver, version: number, reader: Reader): FetchResponse {
  function* batchesOf(bytes: Buffer): Iterable<RecordsBatch> {
    for (let at = 0; at + HEAD_BYTES <= bytes.length; ) {
      const end = at + HEAD_BYTES + bytes.readUInt32BE(at + LENGTH_AT)
      // A broker cuts the last batch off at the size limit.
      if (end > bytes.length) return
      yield driver.readRecordsBatch(driver.Reader.from(bytes.subarray(at, end)))
      at = end
    }
  }
  const skipTaggedFields = (): void => {
    for (let count = reader.readUnsignedVarInt(); count > 0; count--) {
      reader.readUnsignedVarInt()
      reader.skip(reader.readUnsignedVarInt())
    }
  }
  const readPartition = (): ParsedPartition => {
    const [partitionIndex, errorCode] = [reader.readInt32(), reader.readInt16()]
    const [highWatermark, lastStableOffset] = [reader.readInt64(), reader.readInt64()]
    // The log's start.
    reader.skip(8)
    const abortedTransactions = reader.readNullableArray(() => ({
      producerId: reader.readInt64(),
      firstOffset: reader.readInt64(),
    }))
    // The preferred replica.
    reader.skip(4)
    const records = batchesOf(reader.readNullableBytes() ?? Buffer.alloc(0))
    skipTaggedFields()
    return { partitionIndex, errorCode, highWatermark, lastStableOffset, abortedTransactions, records }
  }
  const [throttleTimeMs, errorCode] = [reader.readInt32(), reader.readInt16()]
  // The session's id.
  reader.skip(4)
  const responses = reader.readArray(() => {
    if (version >= FETCH_BY_ID) reader.readUUID()
    else reader.readString()
    return { partitions: reader.readArray(readPartition, true, false) }
  })
  return { throttleTimeMs, errorCode, responses }
}
