// Maps option names from Kafka clients, message brokers and job queues to advice on how to do the same in Dure.

const each = (names: readonly string[], advice: string): Record<string, string> =>
  Object.fromEntries(names.map((name) => [name, advice]))

const RETRIES = ['retries', 'retry', 'retryLimit', 'maxRetries', 'maxAttempts', 'maxDeliver']
const KEYS = ['partition', 'partitionKey', 'orderingKey', 'routingKey', 'messageGroupId']
const DELAYS = ['delay', 'delayMs', 'delaySeconds', 'startAfter', 'runAt']
const SET_KEY = 'events are ordered and distributed by the "key" function of dure.topic'

export const foreignTopicOptions = {
  ...each(KEYS, 'use "key", a function that returns the key of an event'),
  ...each(
    ['partitions', 'numPartitions'],
    'a consumer group distributes keys automatically; for Kafka, set "partitions" in kafka()',
  ),
  ...each(['retention', 'retentionMs', 'ttl', 'ttlMs', 'maxAge'], 'use "keepMs", in milliseconds'),
  ...each([...RETRIES, 'attempts'], 'set "attempts" in subscribe'),
  ...each(['retryForMs', 'crashes'], 'pass it to subscribe'),
}

export const foreignPublishOptions = {
  ...each([...KEYS, 'key'], SET_KEY),
  ...each(['jobId', 'id', 'messageId', 'msgID', 'deduplicationId', 'singletonKey'], 'use "idempotencyKey"'),
  ...each(['attributes', 'metadata'], 'use "headers", or put them in the "data" of the event'),
  ...each([...RETRIES, 'attempts'], 'set "attempts" in subscribe'),
  ...each(['retryForMs', 'crashes'], 'pass it to subscribe'),
  ...each(DELAYS, 'events are not delayed; add a job with "delayMs" to a queue'),
  ...each(['transaction', 'trx', 'client', 'db'], 'use "tx"'),
}

export const foreignSubscribeOptions = {
  ...each(
    ['groupId', 'group', 'consumerGroup', 'durable', 'queue'],
    'the "group" is the first argument of subscribe',
  ),
  ...each(['fromBeginning', 'autoOffsetReset', 'offset', 'deliverPolicy'], `use "from": 'start' or 'now'`),
  ...each(RETRIES, 'use "attempts", which includes the first attempt'),
  ...each(['partitionsConsumedConcurrently', 'prefetch', 'maxInFlight'], 'use "concurrency"'),
  ...each([...KEYS, 'partitions'], SET_KEY),
  ...each(
    ['autoCommit', 'autoAck', 'noAck'],
    'an event is done when its handler returns, or by "tx.confirm"',
  ),
  ...each(['delay', 'backoff', 'retryDelay'], 'use "backoffMs": milliseconds, or a function of the attempt'),
  ...each(['timeout', 'ackWait', 'ackDeadline', 'visibilityTimeout'], 'use "timeoutMs", in milliseconds'),
}

export const foreignReadOptions = each(
  ['fromBeginning', 'offset', 'cursor'],
  `use "from": 'start' or a cursor`,
)
