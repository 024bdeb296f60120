import type { Language } from './messages/translations.ts'

/** The values that the tour's text refers to. */
export interface TourFacts {
  readonly nodes: number
  readonly leader: number
  readonly term: number
  /** The number of the node that led the cluster until the tour stopped it or cut it off from the network. */
  readonly before: number
  /** The number of votes that a leader needs. */
  readonly needed: number
}

interface StepMessages {
  readonly title: string
  readonly ask: (facts: TourFacts) => string
  readonly button: string
  readonly done: (facts: TourFacts) => string
}

interface TourMessages {
  readonly name: string
  readonly open: string
  readonly mend: string
  readonly next: string
  readonly end: string
  readonly close: string
  readonly wrote: (version: string) => string
  readonly refused: string
  readonly steps: readonly StepMessages[]
}

export const tourMessages: Readonly<Record<Language, TourMessages>> = {
  en: {
    name: 'English',
    open: 'Tour',
    mend: 'Repair the cluster first',
    next: 'Next',
    end: 'Finish',
    close: 'End the tour',
    wrote: (version) => `wrote version ${version}`,
    refused: 'refused',
    steps: [
      {
        title: 'Elect',
        ask: ({ nodes, leader }) =>
          `${nodes} nodes hold the same data. One of them leads: node ${leader}. Stop it, and see what the others do.`,
        button: 'Stop the leader',
        done: ({ leader, term, before }) =>
          `A majority elected node ${leader}, which leads in term ${term}. Writes waited for a moment, and none was lost. “Next” starts node ${before} again.`,
      },
      {
        title: 'Write',
        ask: ({ needed }) => `Write a value. The leader answers once ${needed} nodes have it on their disks.`,
        button: 'Write',
        done: ({ nodes, needed }) =>
          `It is written. You can lose any ${nodes - needed} of the ${nodes} nodes now, and it is still there.`,
      },
      {
        title: 'Partition',
        ask: ({ leader }) => `Partition the network, with the leader, node ${leader}, on the smaller side.`,
        button: 'Partition',
        done: ({ leader, before, needed }) =>
          `Node ${before} stepped down: it can no longer reach ${needed} nodes. The larger side elected node ${leader}.`,
      },
      {
        title: 'Ask both sides',
        ask: () => 'Each side still runs. Ask both to write the same key.',
        button: 'Ask both sides',
        done: () =>
          'The larger side accepted the write. The smaller side refused it and changed nothing, so the data cannot diverge.',
      },
      {
        title: 'Heal',
        ask: () => 'Reconnect the two sides.',
        button: 'Heal',
        done: ({ nodes }) =>
          `All ${nodes} nodes agree: the smaller side has caught up. Click the timeline below to review each step.`,
      },
    ],
  },
  ko: {
    name: '한국어',
    open: '둘러보기',
    mend: '먼저 클러스터 복구하기',
    next: '다음',
    end: '마치기',
    close: '둘러보기 끝내기',
    wrote: (version) => `버전 ${version}을 썼습니다`,
    refused: '거절했습니다',
    steps: [
      {
        title: '선출',
        ask: ({ nodes, leader }) =>
          `노드 ${nodes}개가 같은 데이터를 가지고 있고, 그중 ${leader}번 노드가 리더입니다. 리더를 멈추고 나머지 노드가 어떻게 하는지 보세요.`,
        button: '리더 멈추기',
        done: ({ leader, term, before }) =>
          `과반수가 ${leader}번 노드를 리더로 뽑았습니다(임기 ${term}). 쓰기는 잠시 기다렸을 뿐 하나도 사라지지 않았습니다. ‘다음’을 누르면 ${before}번 노드가 다시 시작합니다.`,
      },
      {
        title: '쓰기',
        ask: ({ needed }) =>
          `값을 하나 써 보세요. 리더는 노드 ${needed}개의 디스크에 값이 저장된 뒤에 응답합니다.`,
        button: '쓰기',
        done: ({ nodes, needed }) =>
          `저장되었습니다. 이제 노드 ${nodes}개 중 어느 ${nodes - needed}개를 잃어도 값은 남아 있습니다.`,
      },
      {
        title: '분할',
        ask: ({ leader }) => `네트워크를 분할해 보세요. 리더인 ${leader}번 노드는 작은 쪽에 남습니다.`,
        button: '분할',
        done: ({ leader, before, needed }) =>
          `${before}번 노드는 노드 ${needed}개와 연결되지 않아 리더에서 물러났습니다. 큰 쪽은 ${leader}번 노드를 새 리더로 뽑았습니다.`,
      },
      {
        title: '양쪽에 묻기',
        ask: () => '양쪽 모두 아직 실행 중입니다. 같은 키에 쓰도록 양쪽에 요청해 보세요.',
        button: '양쪽에 요청하기',
        done: () =>
          '큰 쪽은 썼고, 작은 쪽은 거절하고 아무것도 바꾸지 않았습니다. 그래서 서로 다른 두 값이 생기지 않습니다.',
      },
      {
        title: '복구',
        ask: () => '양쪽을 다시 연결해 보세요.',
        button: '복구',
        done: ({ nodes }) =>
          `노드 ${nodes}개가 모두 같은 상태입니다. 작은 쪽은 놓친 것을 모두 받았습니다. 아래 시간 축을 누르면 각 단계를 다시 볼 수 있습니다.`,
      },
    ],
  },
}
