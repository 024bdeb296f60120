/** Option names of BullMQ, pg-boss and graphile-worker, with advice that names the equivalent in Dure. */
type Advice = Readonly<Record<string, string>>

const advising = (advice: string, ...names: readonly string[]): Advice =>
  Object.fromEntries(names.map((name) => [name, advice]))

const retries: Advice = {
  ...advising(
    'pass "attempts" to queue.work',
    'attempts',
    'maxAttempts',
    'retryLimit',
    'retries',
    'retry',
    'maxRetries',
  ),
  ...advising('pass "backoffMs" to queue.work', 'backoff', 'retryDelay', 'retryBackoff'),
}

export const foreignAddOptions: Advice = {
  ...retries,
  ...advising('use "runAt" or "delayMs"', 'startAfter', 'scheduledAt', 'processAt'),
  ...advising(
    'use "idempotencyKey", which is also the id of the job',
    'jobId',
    'id',
    'jobKey',
    'singletonKey',
    'deduplication',
  ),
  ...advising('use "tx" to add the job inside a transaction', 'db', 'client', 'trx', 'transaction'),
  ...advising('use queue.schedules or dure.schedule', 'repeat', 'cron'),
  ...advising('use "key"', 'group', 'groupId', 'queueName'),
  ...advising('pass "timeoutMs" to queue.work', 'expireInSeconds'),
  ...advising('pass "keepMs" to dure.queue', 'removeOnComplete', 'deleteAfterSeconds'),
}

export const foreignWorkOptions: Advice = {
  ...retries,
  ...advising('use "concurrency"', 'teamSize', 'teamConcurrency', 'localConcurrency', 'concurrentJobs'),
  ...advising('use queue.workMany', 'batchSize', 'batch'),
  ...advising('pass it to dure.queue', 'key', 'perKey', 'keepMs'),
  ...advising('use "perSecond", or pass a dure.limiter as "limiter" to queue.work', 'limiter', 'rateLimit'),
  ...advising('use "livenessTimeoutMs" of open()', 'lockDuration', 'stalledInterval'),
}

export const foreignQueueOptions: Advice = {
  ...retries,
  ...advising('pass it to queue.work', 'concurrency', 'perSecond', 'outageMs', 'onError', 'onTrouble'),
  ...advising('pass the options to each queue.add', 'defaultJobOptions'),
}
