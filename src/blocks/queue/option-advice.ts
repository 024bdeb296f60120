import { type Misplaced, noFilters } from '../../foundation/check-names.ts'

/** Option names of BullMQ, pg-boss and graphile-worker, with advice that names the equivalent in Dure. */
type Advice = Readonly<Record<string, string>>

const advising = (advice: string, ...names: readonly string[]): Advice =>
  Object.fromEntries(names.map((name) => [name, advice]))

const retries = (call: string): Advice => ({
  ...advising(
    `pass "attempts" to ${call}`,
    'attempts',
    'maxAttempts',
    'retryLimit',
    'retries',
    'retry',
    'maxRetries',
  ),
  ...advising(`pass "backoffMs" to ${call}`, 'retryDelay', 'retryBackoff'),
})

const retention: Advice = {
  ...advising('pass "keepMs" to dure.queue', 'removeOnComplete', 'deleteAfterSeconds'),
  ...advising('pass "keepFailedMs" to dure.queue', 'removeOnFail'),
}

export const foreignAddOptions: Advice = {
  ...retries('queue.add, or to queue.work for all jobs'),
  ...retention,
  ...advising('pass it to queue.work', 'retryForMs', 'crashes'),
  ...advising('use "runAt" or "delayMs"', 'startAfter', 'scheduledAt', 'processAt'),
  ...advising(
    'use "uniqueKey" for one pending job per key, or "idempotencyKey" to choose the id and drop duplicates for a day after the job',
    'jobId',
    'id',
  ),
  ...advising(
    'use "uniqueKey" for one pending job per key, or "debounce" to replace the data of a waiting job',
    'jobKey',
    'singletonKey',
    'deduplication',
  ),
  ...advising('use "tx" to add the job inside a transaction', 'db', 'client', 'trx', 'transaction'),
  ...advising('use queue.schedules or dure.schedule', 'repeat', 'cron'),
  ...advising('use "key"', 'group', 'groupId', 'queueName'),
  ...advising('use "handlerTimeoutMs", or pass "timeoutMs" to queue.work', 'expireInSeconds'),
}

export const foreignWorkOptions: Advice = {
  ...retries('queue.work'),
  ...advising('use "concurrency"', 'teamSize', 'teamConcurrency', 'localConcurrency', 'concurrentJobs'),
  ...advising('use queue.workMany', 'batchSize', 'batch'),
  ...advising('pass it to dure.queue', 'key', 'perKey', 'keepMs', 'keepFailedMs', 'history'),
  ...retention,
  ...advising('use "perSecond", or pass a dure.limiter as "limiter" to queue.work', 'rateLimit'),
  ...advising('use "livenessTimeoutMs" of open()', 'lockDuration', 'stalledInterval'),
  ...advising('use "crashes"', 'maxStalledCount'),
}

export const foreignQueueOptions: Advice = {
  ...retries('queue.work'),
  ...advising(
    'pass it to queue.work',
    'concurrency',
    'perSecond',
    'retryForMs',
    'crashes',
    'onError',
    'onTrouble',
  ),
  ...retention,
  ...advising('pass the options to each queue.add', 'defaultJobOptions'),
}

/** The advice for each filter that a caller may pass to a call that has none. */
export const wholeQueue = (call: string, advice: string): Misplaced =>
  noFilters(`${call} applies to the whole queue; ${advice}`)
