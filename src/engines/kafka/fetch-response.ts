import type * as Driver from '@platformatic/kafka'
import type { fetchV17, Reader, RecordsBatch } from '@platformatic/kafka'
import { IS_CONTROL } from './records.ts'

/** From this version on, a fetch names a topic by its id. */
export const FETCH_BY_ID = 13
/** A batch begins with its first offset (8 bytes) and the length of the rest (4 bytes). */
const [LENGTH_AT, HEAD_BYTES] = [8, 12]
/** The positions of further fields in a batch. */
const [ATTRIBUTES_AT, LAST_OFFSET_DELTA_AT, MAX_TIMESTAMP_AT, PRODUCER_ID_AT] = [21, 23, 35, 43]

/** A batch that is not decompressed. Only a transaction's marker has its `records`. */
export type BatchHeader = Pick<
  RecordsBatch,
  'firstOffset' | 'lastOffsetDelta' | 'attributes' | 'maxTimestamp' | 'producerId' | 'records'
>

type ParsedPartition = Pick<
  fetchV17.FetchResponsePartition,
  'partitionIndex' | 'errorCode' | 'highWatermark' | 'lastStableOffset' | 'abortedTransactions'
> & { readonly records: Iterable<RecordsBatch>; readonly headers: Iterable<BatchHeader> }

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
  const readBatch = (bytes: Buffer): RecordsBatch => driver.readRecordsBatch(driver.Reader.from(bytes))
  const readHeader = (bytes: Buffer): BatchHeader => {
    const attributes = bytes.readInt16BE(ATTRIBUTES_AT)
    if (attributes & IS_CONTROL) return readBatch(bytes)
    return {
      firstOffset: bytes.readBigInt64BE(0),
      lastOffsetDelta: bytes.readInt32BE(LAST_OFFSET_DELTA_AT),
      attributes,
      maxTimestamp: bytes.readBigInt64BE(MAX_TIMESTAMP_AT),
      producerId: bytes.readBigInt64BE(PRODUCER_ID_AT),
      records: [],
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
    const bytes = reader.readNullableBytes() ?? Buffer.alloc(0)
    const [records, headers] = [batchesOf(bytes, readBatch), batchesOf(bytes, readHeader)]
    skipTaggedFields()
    return {
      partitionIndex,
      errorCode,
      highWatermark,
      lastStableOffset,
      abortedTransactions,
      records,
      headers,
    }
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

function* batchesOf<Batch>(bytes: Buffer, read: (batch: Buffer) => Batch): Iterable<Batch> {
  for (let at = 0; at + HEAD_BYTES <= bytes.length;) {
    const end = at + HEAD_BYTES + bytes.readUInt32BE(at + LENGTH_AT)
    // A broker cuts the last batch off at the size limit.
    if (end > bytes.length) return
    yield read(bytes.subarray(at, end))
    at = end
  }
}
