import type { LaggingReplica } from '../../../../cluster/wire/node-status.ts'
import { formatCount } from '../../common/scale.ts'
import { sectionMessages } from './section-messages.ts'

const counted = (count: number, one: string, several: string): string =>
  `${formatCount(count)} ${count === 1 ? one : several}`

export const catchUpMessages = sectionMessages(
  {
    title: 'Replicas that are catching up',
    node: (node: number) => `Node ${node}`,
    mainLog: 'Main log',
    partitions: (count: number) => counted(count, 'partition', 'partitions'),
    state: 'catching up',
    stalled: 'stalled',
    behind: (count: number, unit: LaggingReplica['unit']) =>
      unit === 'entries'
        ? `${counted(count, 'entry', 'entries')} behind`
        : `about ${counted(count, 'key', 'keys')} behind`,
    unknown: 'Checking what it has missed',
    snapshot: (size: string) => `${size} of a snapshot received`,
    noProgress: (seconds: number) => `No progress for ${formatCount(seconds)} s: check its network and disk`,
  },
  {
    title: '따라잡는 중인 복제본',
    node: (node) => `${node}번 노드`,
    mainLog: '메인 로그',
    partitions: (count) => `파티션 ${formatCount(count)}개`,
    state: '따라잡는 중',
    stalled: '멈춤',
    behind: (count, unit) => `${unit === 'entries' ? '엔트리' : '키 약'} ${formatCount(count)}개 뒤처짐`,
    unknown: '놓친 쓰기를 확인하는 중',
    snapshot: (size) => `스냅샷 ${size} 수신`,
    noProgress: (seconds) =>
      `${formatCount(seconds)}초 동안 진행되지 않았습니다. 네트워크와 디스크를 확인하세요`,
  },
)
