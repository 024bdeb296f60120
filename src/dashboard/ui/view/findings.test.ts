import { expect, test } from 'vitest'
import { findingsOf, hasUnreadFailures } from './findings.ts'

const idle = { waiting: 0, running: 0, oldest_wait_ms: 0, is_lower_bound: false }
const queue = { ...idle, delayed: 0, retrying: 0, failed: 0, paused: false }
const saga = { ...idle, paused: false, due: 0, stuck: 0, has_more_failed: false, has_more_unexpected: false }
const group = { members: 1, processes: [], lag: 5, failing: 0, dead_letters: 0, is_lower_bound: false }

test('failures come before backlogs, and work that is moving is no finding', () => {
  const groups = [
    { ...group, name: 'current', oldest_at_ms: 999_000 },
    { ...group, name: 'gone', members: 0, failing: 1, oldest_at_ms: 0 },
  ]
  const blocks = {
    queues: [
      { ...queue, name: 'busy', waiting: 9_000, oldest_wait_ms: 2_000 },
      { ...queue, name: 'held', waiting: 1, paused: true },
      { ...queue, name: 'hooks', delayed: 5, retrying: 1 },
      { ...queue, name: 'mails', failed: 2, waiting: 3, oldest_wait_ms: 61_000 },
    ],
    sagas: [
      { ...saga, name: 'dure-reserve', failed: 9, unexpected: 9 },
      { ...saga, name: 'trip', stuck: 4, failed: 3, unexpected: 3 },
    ],
    topics: [{ name: 'orders', events: 5, is_external: false, groups }],
    schedules: [{ name: 'new', when: 'every 1000 ms', runs: [] }],
    services: [
      { name: 'bank', processes: [], breakers: [], down: [{ url: 'http://a', by: 'p', since: 7 }] },
      { name: 'stock', processes: [{ url: 'http://b', by: 'q', since: 7 }], breakers: [] },
    ],
  }
  expect(findingsOf(blocks, 1_000_000).map(({ what, href }) => `${what} ${href}`)).toEqual([
    'serviceDown #/services',
    'stuckRuns #/sagas/trip?state=stuck',
    'failedRuns #/sagas/trip?state=failed',
    'deadLetters #/queues/mails?state=failed',
    'retryingJobs #/queues/hooks?state=delayed',
    'failingEvents #/topics/orders/groups/gone',
    'failedRuns #/sagas/dure-reserve?state=failed',
    'noMembers #/topics/orders/groups/gone',
    'backlog #/queues/mails?state=waiting',
    'paused #/queues/held?state=waiting',
  ])
})

test('runs that were compensated for a business error need no attention, unlike stuck runs and other failures', () => {
  const sagas = [
    { ...saga, name: 'order', stuck: 1, failed: 70, unexpected: 0 },
    { ...saga, name: 'refund', failed: 70, unexpected: 2, has_more_unexpected: true },
  ]
  expect(findingsOf({ queues: [], sagas, topics: [], schedules: [], services: [] }, 0)).toMatchObject([
    { what: 'failedRuns', name: 'refund', count: 2, isLowerBound: true },
    { what: 'stuckRuns', name: 'order', count: 1 },
  ])
})

test('failures that were not classified keep the overview from saying that all is well', () => {
  const order = { ...saga, name: 'order', failed: 70, unexpected: 0 }
  expect(hasUnreadFailures({ sagas: [order] })).toBe(false)
  expect(hasUnreadFailures({ sagas: [{ ...order, has_more_unexpected: true }] })).toBe(true)
})

test('a paused saga with due runs is reported as paused at once, and not as short of workers', () => {
  const paused = { ...saga, failed: 0, unexpected: 0, paused: true }
  const sagas = [
    { ...paused, name: 'idle' },
    { ...paused, name: 'trip', due: 2 },
  ]
  expect(findingsOf({ queues: [], sagas, topics: [], schedules: [], services: [] }, 0)).toMatchObject([
    { what: 'pausedRuns', name: 'trip', count: 2 },
  ])
})

test('a schedule needs attention while its run is being retried, and after its last run has failed', () => {
  const run = { due_at_ms: 0, began_at_ms: 0, duration_ms: 1, by: 'p' }
  const when = '0 9 1 * * UTC'
  const schedules = [
    { name: 'invoices', when, attempts: 8, error: '503', retry_at_ms: 9, runs: [run] },
    { name: 'reports', when, runs: [{ ...run, error: '503' }] },
    { name: 'running', when, attempts: 1, running_on: 'p', runs: [run] },
  ]
  expect(findingsOf({ queues: [], sagas: [], topics: [], schedules, services: [] }, 0)).toMatchObject([
    { what: 'retryingSchedule', name: 'invoices', href: '#/schedules' },
    { what: 'failedSchedule', name: 'reports' },
  ])
})
