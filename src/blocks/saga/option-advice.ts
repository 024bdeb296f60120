/** Option names of other workflow and queue libraries, each with advice that names the equivalent in Dure. */
type Advice = Readonly<Record<string, string>>

const advise = (advice: string, ...names: readonly string[]): Advice =>
  Object.fromEntries(names.map((name) => [name, advice]))

const RETRIES = [
  'retry',
  'retries',
  'retryLimit',
  'retryPolicy',
  'retriesAllowed',
  'maxAttempts',
  'maxRetries',
  'maximumAttempts',
]
const retriesOfSteps = advise('set `attempts` on each steps.step', 'attempts', ...RETRIES)

export const foreignSagaOptions: Advice = {
  ...retriesOfSteps,
  ...advise('set `concurrency` on saga.work', 'concurrency'),
  ...advise('use `onError`, or `onTrouble` of saga.work', 'onFailure'),
  ...advise('use `undoOn`', 'nonRetryableErrorTypes', 'compensateOn', 'rollbackOn'),
  ...advise('use `keepMs`', 'retention', 'workflowRetention'),
}

export const foreignStartOptions: Advice = {
  ...retriesOfSteps,
  ...advise(
    'use `id`',
    'workflowId',
    'workflowID',
    'jobId',
    'jobKey',
    'singletonKey',
    'idempotencyKey',
    'key',
  ),
  ...advise(
    'begin the saga with steps.sleep or steps.sleepUntil',
    'startAfter',
    'startDelay',
    'delay',
    'delayMs',
    'runAt',
  ),
  ...advise(
    'use steps.race with a steps.sleep as the deadline',
    'workflowExecutionTimeout',
    'workflowRunTimeout',
  ),
  ...advise('use `tx`', 'db', 'transaction', 'trx', 'client'),
}

export const foreignWorkOptions: Advice = {
  ...retriesOfSteps,
  ...advise(
    'use `concurrency`',
    'teamSize',
    'localConcurrency',
    'workerConcurrency',
    'maxConcurrentWorkflowTaskExecutions',
  ),
  ...advise('set `undoOn` on dure.saga', 'undoOn'),
  ...advise('use `onTrouble`, or `onError` of a step or of dure.saga', 'onError', 'onFailure'),
}

export const foreignStepOptions: Advice = {
  ...advise('use `attempts`', ...RETRIES),
  ...advise('use `timeoutMs`', 'startToCloseTimeout'),
  ...advise('use `retryForMs`', 'scheduleToCloseTimeout'),
  ...advise('use `backoffMs`', 'backoff', 'retryDelay', 'retryBackoff', 'intervalSeconds', 'backoffRate'),
  ...advise('use `undo`', 'compensate', 'compensation', 'rollback'),
  ...advise('set `undoOn` on dure.saga', 'undoOn', 'nonRetryableErrorTypes'),
}

export const foreignReceiveOptions: Advice = {
  ...advise('use `waitMs`', 'timeout', 'timeoutSeconds'),
  ...advise('use `sentAs`', 'event', 'topic'),
}

export const foreignSendOptions: Advice = advise('use `idempotencyKey`', 'id', 'key', 'jobId', 'messageId')

export const foreignCallOptions: Advice = advise('use `ifAbandoned`', 'parentClosePolicy', 'cancellationType')
