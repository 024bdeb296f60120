import { counted } from '../../../../foundation/text/counted.ts'
import { sectionMessages } from './section-messages.ts'

/** The English and Korean UI strings of the navigation and of the components that all sections share. */
export const shellMessages = sectionMessages(
  {
    navigation: 'Sections',
    sections: {
      overview: 'Overview',
      queues: 'Queues',
      schedules: 'Schedules',
      topics: 'Topics',
      sagas: 'Sagas',
      data: 'Data',
      services: 'Services',
      traces: 'Traces',
      cluster: 'Cluster',
    },
    breadcrumbs: 'Breadcrumbs',
    readOnly: 'Read-only',
    notFound: 'There is no page at this address',
    notFoundHint: 'Choose a section from the menu.',
    token: {
      missing: {
        title: 'This dashboard needs its token',
        reason: 'The token keeps your data from other users of this machine.',
      },
      refused: {
        title: 'This token is not valid',
        reason: 'The dashboard creates a new token each time it starts.',
      },
      open: 'Open the whole address that Dure printed in the terminal:',
      afterwards: 'This browser then remembers the token, and this tab continues by itself.',
    },
    notLoaded: (error: string) => `Could not load this data: ${error}`,
    tryAgain: 'Try again',
    goBack: 'Go back',
    dismiss: 'Dismiss',
    outcomeUnknown: (error: string) =>
      `${error}. The change may have been applied: check before you repeat it.`,
    firstPage: 'First page',
    nextPage: 'Next page',
    emptyPage: 'There is nothing on this page.',
    actions: 'Actions',
    causedBy: 'Caused by:',
    all: 'All',
    days: ' d',
    keys: { label: 'Key', filter: 'Filter', clear: 'Show all keys' },
    purge: {
      verb: 'Purge key',
      title: (key: string) => `Purge ${key}?`,
      runs: 'All done and compensated runs with this key are deleted, with their children, jobs and results. This cannot be undone.',
      jobs: 'All ended jobs with this key are deleted, with their results and dead letters. This cannot be undone.',
      done: (runs: number | undefined, jobs: number) =>
        `Deleted ${runs === undefined ? '' : `${counted(runs, 'run')} and `}${counted(jobs, 'job')}.`,
      kept: (count: number, id: string) =>
        `Still in use: ${id}${count > 1 ? ` and ${count - 1} more` : ''}. Cancel or wait, and then purge again.`,
    },
    erase: {
      verb: 'Erase key everywhere',
      title: (key: string) => `Erase ${key} from all sagas and queues?`,
      detail:
        'All runs, jobs and stored schedules with this key are stopped and deleted. Nothing is compensated. This cannot be undone.',
    },
  },
  {
    navigation: '섹션',
    sections: {
      overview: '개요',
      queues: '큐',
      schedules: '스케줄',
      topics: '토픽',
      sagas: '사가',
      data: '데이터',
      services: '서비스',
      traces: '트레이스',
      cluster: '클러스터',
    },
    breadcrumbs: '현재 위치',
    readOnly: '읽기 전용',
    notFound: '이 주소에는 페이지가 없습니다',
    notFoundHint: '메뉴에서 섹션을 고르세요.',
    token: {
      missing: {
        title: '이 대시보드에는 토큰이 필요합니다',
        reason: '토큰은 이 컴퓨터의 다른 사용자로부터 데이터를 보호합니다.',
      },
      refused: {
        title: '이 토큰은 유효하지 않습니다',
        reason: '대시보드는 시작할 때마다 새 토큰을 만듭니다.',
      },
      open: '터미널에 출력된 주소 전체를 여세요:',
      afterwards: '그러면 이 브라우저가 토큰을 기억하고, 이 탭도 자동으로 이어집니다.',
    },
    notLoaded: (error) => `데이터를 불러오지 못했습니다: ${error}`,
    tryAgain: '다시 시도',
    goBack: '돌아가기',
    dismiss: '닫기',
    outcomeUnknown: (error) => `${error}. 변경이 적용되었을 수도 있으니 반복하기 전에 확인하세요.`,
    firstPage: '첫 페이지',
    nextPage: '다음 페이지',
    emptyPage: '이 페이지에는 아무것도 없습니다.',
    actions: '동작',
    causedBy: '원인:',
    all: '전체',
    days: '일',
    keys: { label: '키', filter: '필터', clear: '모든 키 보기' },
    purge: {
      verb: '키 영구 삭제',
      title: (key) => `${key}의 데이터를 영구 삭제할까요?`,
      runs: '이 키의 완료되거나 보상된 실행을 자식, 작업, 결과와 함께 모두 삭제합니다. 되돌릴 수 없습니다.',
      jobs: '이 키의 종료된 작업을 결과, 데드 레터와 함께 모두 삭제합니다. 되돌릴 수 없습니다.',
      done: (runs, jobs) => `${runs === undefined ? '' : `실행 ${runs}개와 `}작업 ${jobs}개를 삭제했습니다.`,
      kept: (count, id) => `${id} 등 ${count}개는 아직 사용 중입니다. 취소하거나 기다린 뒤 다시 삭제하세요.`,
    },
    erase: {
      verb: '모든 곳에서 키 지우기',
      title: (key) => `모든 사가와 큐에서 ${key}의 데이터를 지울까요?`,
      detail:
        '이 키의 실행, 작업, 저장된 스케줄을 모두 중지하고 삭제합니다. 보상은 실행하지 않습니다. 되돌릴 수 없습니다.',
    },
  },
)
