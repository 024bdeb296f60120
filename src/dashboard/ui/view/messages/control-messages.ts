import { formatCount as count } from '../../common/scale.ts'
import { sectionMessages } from './section-messages.ts'

/** The English and Korean UI strings for the pause of a saga, and for the pause and the limits of one key. */
export const controlMessages = sectionMessages(
  {
    title: 'Paused and limited keys',
    oneKey: 'Selected key',
    key: 'Key',
    state: 'State',
    active: 'Active',
    backlog: { queues: 'Backlog', sagas: 'Ready runs' },
    ownLimits: 'Own limits',
    noLimits: 'None',
    concurrency: (limit: number) => `${count(limit)} at a time`,
    rate: (limit: number) => `${limit} per second`,
    pausedKey: 'Key paused',
    pausedSaga: 'Saga paused',
    pauseKey: {
      title: (key: string) => `Pause the key ${key}?`,
      queues:
        'No worker claims a job of this key until you resume it. Running jobs continue, and jobs can still be added.',
      sagas: 'No run of this key starts or resumes until you resume it. Messages are still accepted.',
      done: (key: string) => `Paused the key ${key}.`,
      resumed: (key: string) => `Resumed the key ${key}.`,
    },
    pauseSaga: {
      title: (saga: string) => `Pause the saga ${saga}?`,
      detail: 'No run starts or resumes until you resume the saga. New runs and messages are still accepted.',
      done: (saga: string) => `Paused the saga ${saga}.`,
      resumed: (saga: string) => `Resumed the saga ${saga}.`,
    },
    limits: {
      verb: 'Set limits',
      title: (key: string) => `Limits of the key ${key}`,
      detail:
        'They replace both default limits for this key, so an empty field means no limit. Clear both fields to restore the defaults.',
      concurrency: 'Concurrency',
      rate: 'Starts per second',
      save: 'Save',
      done: (key: string) => `Set the limits of the key ${key}.`,
      removed: (key: string) => `The key ${key} has the default limits again.`,
    },
  },
  {
    title: '일시 중지되었거나 제한이 따로 있는 키',
    oneKey: '선택한 키',
    key: '키',
    state: '상태',
    active: '활성',
    backlog: { queues: '밀린 작업', sagas: '밀린 실행' },
    ownLimits: '개별 제한',
    noLimits: '없음',
    concurrency: (limit) => `동시 ${count(limit)}개`,
    rate: (limit) => `초당 ${limit}개`,
    pausedKey: '키 일시 중지됨',
    pausedSaga: '사가 일시 중지됨',
    pauseKey: {
      title: (key) => `${key} 키를 일시 중지할까요?`,
      queues:
        '재개할 때까지 워커가 이 키의 작업을 가져가지 않습니다. 실행 중인 작업은 계속되며, 작업 추가도 가능합니다.',
      sagas: '재개할 때까지 이 키의 실행이 시작되거나 이어지지 않습니다. 메시지는 계속 받습니다.',
      done: (key) => `${key} 키를 일시 중지했습니다.`,
      resumed: (key) => `${key} 키를 재개했습니다.`,
    },
    pauseSaga: {
      title: (saga) => `${saga} 사가를 일시 중지할까요?`,
      detail: '사가를 재개할 때까지 실행이 시작되거나 이어지지 않습니다. 새 실행과 메시지는 계속 받습니다.',
      done: (saga) => `${saga} 사가를 일시 중지했습니다.`,
      resumed: (saga) => `${saga} 사가를 재개했습니다.`,
    },
    limits: {
      verb: '제한 설정',
      title: (key) => `${key} 키의 제한`,
      detail:
        '이 키에서는 두 기본 제한을 모두 대체하므로, 빈 칸은 제한이 없다는 뜻입니다. 두 칸을 모두 비우면 기본값으로 돌아갑니다.',
      concurrency: '동시 실행 수',
      rate: '초당 시작 수',
      save: '저장',
      done: (key) => `${key} 키의 제한을 설정했습니다.`,
      removed: (key) => `${key} 키가 기본 제한으로 돌아갔습니다.`,
    },
  },
)
