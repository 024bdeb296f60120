import { counted, namedList } from '../../../../foundation/text/counted.ts'
import { sectionMessages } from './section-messages.ts'

export const storesMessages = sectionMessages(
  {
    all: 'All stores',
    column: 'Store',
    store: (number: number) => `Store ${number}`,
    server: (name: string) => `Server ${name}`,
    unlocated: 'Server unknown',
    silent: 'Not responding',
    size: (stores: number) => counted(stores, 'store'),
    noStores: 'This server has no stores. `dure stores rebalance` moves some to it.',
    state: 'State',
    states: {
      open: 'Open',
      moving: 'Moving',
      unavailable: 'Unavailable',
      unknown: 'Checking',
      unreadable: 'Unreadable',
    },
    open: (open: number, all: number) => `${open} of ${all} open`,
    leftOut: (stores: readonly number[]) =>
      `The totals are incomplete: they leave out ${namedList('store', stores)}.`,
    key: 'Key, such as a tenant id',
    find: 'Find its store',
    found: ' holds the key',
  },
  {
    all: '모든 저장소',
    column: '저장소',
    store: (number) => `저장소 ${number}`,
    server: (name) => `서버 ${name}`,
    unlocated: '서버를 알 수 없음',
    silent: '응답 없음',
    size: (stores) => `저장소 ${stores}개`,
    noStores: '이 서버에는 저장소가 없습니다. `dure stores rebalance`로 일부를 옮겨 옵니다.',
    state: '상태',
    states: {
      open: '열림',
      moving: '이동 중',
      unavailable: '사용 불가',
      unknown: '확인 중',
      unreadable: '읽을 수 없음',
    },
    open: (open, all) => `${all}개 중 ${open}개 열림`,
    leftOut: (stores) => `합계가 완전하지 않습니다. 빠진 저장소: ${stores.join(', ')}`,
    key: '키(예: 테넌트 ID)',
    find: '저장소 찾기',
    found: '에 속한 키:',
  },
)
