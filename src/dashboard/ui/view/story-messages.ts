import type { ProtocolName } from '../../../protocols/story/protocol-names.ts'
import type { StoryFault } from '../../../protocols/story/story.ts'
import type { Language } from './messages/translations.ts'

interface ProtocolMessages {
  readonly name: string
  /** Text that explains what the protocol is for and what it costs. */
  readonly about: string
}

interface StoryMessages {
  readonly open: string
  readonly protocol: string
  readonly fault: string
  readonly back: string
  readonly next: string
  readonly play: string
  readonly pause: string
  readonly close: string
  readonly loading: string
  readonly steps: string
  readonly inTerminal: string
  readonly liar: string
  readonly at: (step: number, steps: number, ms: number) => string
  readonly protocols: Readonly<Record<ProtocolName, ProtocolMessages>>
  readonly faults: Readonly<Record<StoryFault, string>>
  /** The labels of a node's stages in a transaction. */
  readonly stages: Readonly<Record<string, string>>
}

export const storyMessages: Readonly<Record<Language, StoryMessages>> = {
  en: {
    open: 'Other protocols',
    protocol: 'Protocol',
    fault: 'Fault',
    back: 'Back',
    next: 'Next',
    play: 'Play',
    pause: 'Pause',
    close: 'Close',
    loading: 'Simulating …',
    steps: 'Steps',
    inTerminal: 'The same in a terminal:',
    liar: 'Byzantine',
    at: (step, steps, ms) => `Step ${step} of ${steps}, after ${ms} ms`,
    protocols: {
      raft: {
        name: 'Raft',
        about: 'Nodes agree on a log. A majority must be running. Dure’s own store uses it.',
      },
      paxos: {
        name: 'Paxos',
        about: 'Nodes agree on a log. A majority must be running. Each log position is decided separately.',
      },
      zab: {
        name: 'ZAB',
        about:
          'Nodes agree on a log, as ZooKeeper does. A new leader first synchronizes its history to all nodes.',
      },
      pbft: {
        name: 'PBFT',
        about:
          'Nodes agree on a log as long as fewer than a third are Byzantine. Every node talks to every other.',
      },
      'two-phase': {
        name: 'Two-phase commit',
        about:
          'Either all nodes commit, or none does. While the coordinator is down, nodes block and keep their locks.',
      },
      'three-phase': {
        name: 'Three-phase commit',
        about:
          'Like two-phase commit, but nodes can finish without the coordinator. They may disagree in a network partition.',
      },
    },
    faults: {
      'no-fault': 'None',
      'leader-dies': 'The leader dies',
      'network-splits': 'The network splits',
      'one-lies': 'One node lies',
      'two-lie': 'Two nodes lie',
    },
    stages: {
      ready: 'voted yes',
      'pre-committed': 'all said yes',
      committed: 'committed',
      aborted: 'aborted',
    },
  },
  ko: {
    open: '다른 프로토콜',
    protocol: '프로토콜',
    fault: '장애',
    back: '이전',
    next: '다음',
    play: '재생',
    pause: '멈춤',
    close: '닫기',
    loading: '시뮬레이션 중 …',
    steps: '단계',
    inTerminal: '터미널에서 같은 것을 보려면:',
    liar: '비잔틴',
    at: (step, steps, ms) => `${steps}단계 중 ${step}단계, ${ms}ms 후`,
    protocols: {
      raft: {
        name: 'Raft',
        about:
          '노드들이 하나의 로그에 합의합니다. 과반수가 실행 중이어야 합니다. Dure의 저장소가 쓰는 방법입니다.',
      },
      paxos: {
        name: 'Paxos',
        about:
          '노드들이 하나의 로그에 합의합니다. 과반수가 실행 중이어야 합니다. 로그의 자리마다 따로 투표합니다.',
      },
      zab: {
        name: 'ZAB',
        about: 'ZooKeeper처럼 하나의 로그에 합의합니다. 새 리더는 먼저 자기 기록을 모두에게 줍니다.',
      },
      pbft: {
        name: 'PBFT',
        about:
          '비잔틴 노드가 3분의 1 미만이면 하나의 로그에 합의합니다. 모든 노드가 서로 메시지를 주고받습니다.',
      },
      'two-phase': {
        name: '2단계 커밋',
        about:
          '모두 바꾸거나 아무도 바꾸지 않습니다. 코디네이터가 없는 동안 노드들은 잠금을 쥔 채 기다립니다.',
      },
      'three-phase': {
        name: '3단계 커밋',
        about:
          '2단계 커밋과 같지만 코디네이터 없이도 끝냅니다. 네트워크가 나뉘면 노드들의 결정이 엇갈릴 수 있습니다.',
      },
    },
    faults: {
      'no-fault': '없음',
      'leader-dies': '리더가 죽음',
      'network-splits': '네트워크가 나뉨',
      'one-lies': '노드 하나가 거짓말',
      'two-lie': '노드 둘이 거짓말',
    },
    stages: {
      ready: '찬성',
      'pre-committed': '모두 찬성',
      committed: '커밋',
      aborted: '중단',
    },
  },
}
