import { HOUR, MINUTE } from '../../support/virtual-dure.ts'

const SECOND = 1_000

export interface Incident {
  readonly jobs: number
  /** The time between two adds. By default all jobs wait at the start. */
  readonly everyMs?: number
  /** How long the affected jobs fail. Without it they always do. */
  readonly downMs?: number
  readonly workers?: number
  readonly isAffected?: (job: number) => boolean
  readonly key?: (job: number) => string
  /** Attempts per hour. */
  readonly quota?: number
  /** How often the worker restarts during the outage. */
  readonly restartMs?: number
  /** Whether the worker's schema rejects the jobs, instead of its handler. */
  readonly isDeploy?: boolean
  readonly isTopic?: boolean
}

/** Everyday incidents for workers and consumer groups. */
export const incidents: Readonly<Record<string, Incident>> = {
  '1 s outage, 20 jobs': { jobs: 20, downMs: SECOND },
  '50 min outage, 8 jobs': { jobs: 8, downMs: 50 * MINUTE },
  '50 min outage, 8 jobs with keys': { jobs: 8, downMs: 50 * MINUTE, key: (i) => `k${i}` },
  '20 min outage, 4 workers, 20 jobs': { jobs: 20, downMs: 20 * MINUTE, workers: 4 },
  '20 s outage, backlog': { jobs: 200, downMs: 20 * SECOND },
  '20 min outage, backlog': { jobs: 200, downMs: 20 * MINUTE },
  '2 h outage, backlog': { jobs: 50, downMs: 2 * HOUR },
  '5 min outage, 1 job/s': { jobs: 330, everyMs: SECOND, downMs: 5 * MINUTE },
  '5 min outage, 1 job/30 s': { jobs: 12, everyMs: 30 * SECOND, downMs: 5 * MINUTE },
  '5 min outage, 16 workers, 1 job/s': {
    jobs: 330,
    everyMs: SECOND,
    downMs: 5 * MINUTE,
    workers: 16,
  },
  '5 min outage, half need no service': {
    jobs: 330,
    everyMs: SECOND,
    downMs: 5 * MINUTE,
    isAffected: (i) => i % 2 > 0,
  },
  '5 min outage, one tenant of ten': {
    jobs: 330,
    everyMs: SECOND,
    downMs: 5 * MINUTE,
    isAffected: (i) => i % 10 === 0,
    key: (i) => `t${i % 10}`,
  },
  '20 min outage, worker restarts every 4 min': { jobs: 50, downMs: 20 * MINUTE, restartMs: 4 * MINUTE },
  '2 min deploy, 1 job in 5 has a new payload': {
    jobs: 150,
    everyMs: SECOND,
    downMs: 2 * MINUTE,
    isAffected: (i) => i % 5 === 0,
    isDeploy: true,
  },
  '30 min outage, half succeed': {
    jobs: 190,
    everyMs: 10 * SECOND,
    downMs: 30 * MINUTE,
    isAffected: (i) => i % 2 > 0,
  },
  '20 min outage, quota 500/h': { jobs: 100, downMs: 20 * MINUTE, quota: 500 },
  'poison: 1 in traffic': { jobs: 60, everyMs: SECOND, isAffected: (i) => i === 0 },
  'poison: 5 in a batch of 200': { jobs: 200, isAffected: (i) => i % 40 === 0 },
  'topic: 5 min outage, 50 keys': { jobs: 200, downMs: 5 * MINUTE, key: (i) => `k${i % 50}`, isTopic: true },
  'topic: 5 min outage, 3 keys': {
    jobs: 200,
    downMs: 5 * MINUTE,
    key: (i) => `k${i % 3}`,
    isTopic: true,
  },
  'topic: 1 poison event, 50 keys': {
    jobs: 200,
    isAffected: (i) => i === 0,
    key: (i) => `k${i % 50}`,
    isTopic: true,
  },
  'topic: 5 poison events, 50 keys': {
    jobs: 200,
    isAffected: (i) => i < 5,
    key: (i) => `k${i % 50}`,
    isTopic: true,
  },
}
