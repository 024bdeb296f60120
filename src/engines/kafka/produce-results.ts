/**
 * The Kafka error codes that reject a batch permanently, each with its explanation. Resending the same batch would fail
 * again.
 */
const REFUSALS: Readonly<Record<number, string>> = {
  10: "it exceeds the topic's max.message.bytes (MESSAGE_TOO_LARGE)",
  18: "it exceeds the topic's segment.bytes (RECORD_LIST_TOO_LARGE)",
  87: "it fails the broker's validation (INVALID_RECORD)",
}

/** The result of sending a batch to one partition: the offset of its first record, or why the broker rejected it. */
export type PartitionResult = { readonly offset: number } | { readonly refusal: string }

/** The fields of the client's errors that hold the brokers' responses. */
interface ProduceError {
  readonly errors?: readonly ProduceError[]
  /** The results from brokers that reported no error. */
  readonly produced?: { readonly offsets?: readonly { partition: number; offset: bigint }[] }
  readonly response?: {
    readonly responses?: readonly {
      readonly partitionResponses?: readonly { index: number; errorCode: number; baseOffset: bigint }[]
    }[]
  }
}

/**
 * Collects the definite results of a failed send, by partition. A broker accepts or refuses each partition's batch as
 * a whole, and independently of the others. A partition whose outcome is unknown or transient is left out.
 */
export function resultsOfFailedSend(error: unknown): ReadonlyMap<number, PartitionResult> {
  const results = new Map<number, PartitionResult>()
  const visit = ({ errors = [], produced, response }: ProduceError): void => {
    for (const { partition, offset } of produced?.offsets ?? [])
      results.set(partition, { offset: Number(offset) })
    for (const { partitionResponses = [] } of response?.responses ?? []) {
      for (const { index, errorCode, baseOffset } of partitionResponses) {
        const refusal = REFUSALS[errorCode]
        if (errorCode === 0) results.set(index, { offset: Number(baseOffset) })
        else if (refusal !== undefined && !results.has(index)) results.set(index, { refusal })
      }
    }
    for (const inner of errors) if (inner) visit(inner)
  }
  visit(error as ProduceError)
  return results
}
