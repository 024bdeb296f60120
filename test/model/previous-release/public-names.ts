import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Commit } from '../../support/releases/release.ts'

/** The type of each object of options in a scenario, by the end of its path. */
const OPTIONS: Readonly<Record<string, string>> = {
  'deploy.close': 'Dure.close(1)',
  '.queue': 'QueueOptions',
  '.perKey': 'PerKey',
  '.queuePerKey': 'PerKey',
  '.debounce': 'Debounce',
  'jobs.work': 'WorkOptions',
  'jobs.batch': 'WorkManyOptions',
  'jobs.usual.options': 'AddOptions',
  'jobs.add.own.options': 'AddOptions',
  'sagas.parent': 'SagaOptions',
  'sagas.child': 'SagaOptions',
  'sagas.work': 'SagaWorkOptions',
  'sagas.queueWork': 'WorkOptions',
  'sagas.start.options': 'StartOptions',
  'sagas.retry.options': 'RetrySagaOptions',
  'sagas.retry many.options': 'RetrySagasOptions',
  'sagas.send.options': 'SendOptions',
  'program.step.options': 'StepOptions',
  'program.receive.options': 'ReceiveOptions',
  'program.jobs.options': 'JobsOptions',
  'schedules.stored': 'PutScheduleOptions',
  'schedules.inCode': 'ScheduleOptions',
  'topics.topic': 'TopicOptions',
  'topics.groups.options': 'SubscribeOptions',
  'topics.publish.options': 'PublishOptions',
}

/** What the other parts of a scenario need, if 0.4.0 does not have it. */
const NEEDS: Readonly<Record<string, string>> = {
  sagaEdits: 'Steps.patched',
  'jobs.usual.uniqueKey': 'AddOptions.uniqueKey',
  'jobs.add.own.uniqueKey': 'AddOptions.uniqueKey',
  // Without `call`, the jobs are added one by one.
  'jobs.add.call': 'AddManyOptions.debounce',
  'jobs.setConcurrency': 'QueueWorker.setConcurrency',
}

/** The name in the surface lists of the option or method at a path of a scenario. */
function publicNameOf(path: string): string | undefined {
  const at = path.lastIndexOf('.')
  const parent = path.slice(0, at)
  const type = Object.entries(OPTIONS).find(([end]) => parent.endsWith(end))?.[1]
  if (type === undefined && parent.endsWith('.options'))
    throw new Error(`the type of ${parent} is unknown: add it to OPTIONS in ${import.meta.filename}`)
  return type === undefined ? NEEDS[path] : `${type}${path.slice(at)}`
}

/** Returns a function that tells whether a release lacks the part of a scenario at a path. */
export function lackedBy(commit: Commit): (path: string) => boolean {
  const list = join(import.meta.dirname, '../../compatibility/surface/testdata', commit, 'names.txt')
  const names = new Set(readFileSync(list, 'utf8').split(/\r?\n/))
  return (path) => {
    const name = publicNameOf(path)
    return name !== undefined && !names.has(name)
  }
}
