import { sectionMessages } from './section-messages.ts'

/** `count` is already formatted for the language. */
const withNoun = (count: string, noun: string): string => `${count} ${noun}${count === '1' ? '' : 's'}`

export const overviewMessages = sectionMessages(
  {
    runningJobs: 'Running jobs',
    attention: 'Needs attention',
    allWell: 'Nothing is stuck or has failed unexpectedly, and nothing has waited for more than a minute.',
    nothingYet: 'There are no queues, topics or sagas yet. `dure.queue(name).add(data)` adds a first job.',
    isPartial:
      'This store has more than one page of queues, topics, sagas or services. The overview covers the first page of each.',
    more: (count: number) => `${count} more`,
    findings: {
      serviceDown: (_: string) => 'Down: its last instance disappeared without deregistering',
      deadLetters: (count: string) => withNoun(count, 'dead letter'),
      retryingJobs: (count: string) => `${withNoun(count, 'job')} waiting for a retry`,
      failingEvents: (count: string) => `${withNoun(count, 'event')} waiting for a retry`,
      stuckRuns: (count: string) => withNoun(count, 'stuck run'),
      failedRuns: (count: string) => `${withNoun(count, 'failed run')} in the last 24 hours`,
      failedSchedule: (_: string) => 'The last run failed',
      retryingSchedule: (_: string) => 'A run has failed, and is being retried',
      paused: (count: string) => `Paused, with ${withNoun(count, 'waiting job')}`,
      pausedRuns: (count: string) => `Paused, with ${withNoun(count, 'ready run')}`,
      backlog: (count: string) => withNoun(count, 'waiting job'),
      dueRuns: (count: string) => `${withNoun(count, 'run')} waiting for a worker`,
      noMembers: (count: string) => `No members, and ${withNoun(count, 'event')} behind`,
      lag: (count: string) => `${withNoun(count, 'event')} behind`,
    },
    oldest: (age: string) => `oldest: ${age}`,
    kinds: { queues: 'Queue', sagas: 'Saga', topics: 'Group', schedules: 'Schedule', services: 'Service' },
  },
  {
    runningJobs: '실행 중인 작업',
    attention: '확인이 필요한 것',
    allWell: '예기치 않게 실패하거나 막힌 것이 없고, 1분 넘게 기다린 것도 없습니다.',
    nothingYet: '아직 큐, 토픽, 사가가 없습니다. `dure.queue(name).add(data)`로 첫 작업을 넣습니다.',
    isPartial: '큐, 토픽, 사가 또는 서비스가 한 페이지를 넘습니다. 개요는 각각의 첫 페이지만 다룹니다.',
    more: (count) => `${count}개 더 보기`,
    findings: {
      serviceDown: () => '다운: 마지막 인스턴스가 등록을 해제하지 않고 사라졌습니다',
      deadLetters: (count) => `데드 레터 ${count}개`,
      retryingJobs: (count) => `재시도를 기다리는 작업 ${count}개`,
      failingEvents: (count) => `재시도를 기다리는 이벤트 ${count}개`,
      stuckRuns: (count) => `막힌 실행 ${count}개`,
      failedRuns: (count) => `최근 24시간 동안 실패한 실행 ${count}개`,
      failedSchedule: () => '마지막 실행이 실패했습니다',
      retryingSchedule: () => '실행이 실패해서 재시도하고 있습니다',
      paused: (count) => `멈춤, 대기 중인 작업 ${count}개`,
      pausedRuns: (count) => `멈춤, 밀린 실행 ${count}개`,
      backlog: (count) => `대기 중인 작업 ${count}개`,
      dueRuns: (count) => `워커를 기다리는 실행 ${count}개`,
      noMembers: (count) => `구성원 없음, 밀린 이벤트 ${count}개`,
      lag: (count) => `밀린 이벤트 ${count}개`,
    },
    oldest: (age) => `최장 ${age}`,
    kinds: { queues: '큐', sagas: '사가', topics: '그룹', schedules: '스케줄', services: '서비스' },
  },
)
