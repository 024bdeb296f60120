import {
  ELECTIONS_WINDOW_MINUTES,
  roughBytes,
  roughly,
  type WarningDefinition,
  type WarningFacts,
  type WarningKind,
  warningKinds,
} from '../../../../server/alerts/warning-kinds.ts'
import { sectionMessages } from './section-messages.ts'

type Texts = Readonly<Record<WarningKind, Pick<WarningDefinition, 'problem' | 'advice'>>>

const english = Object.fromEntries(
  Object.entries(warningKinds).map(([kind, { problem, advice }]) => [kind, { problem, advice }]),
) as Texts

function duration(seconds: number): string {
  const [count, unit] = roughly(seconds)
  return `${count}${{ day: '일', hour: '시간', minute: '분', second: '초' }[unit]}`
}

const link = ({ subject }: WarningFacts): string => subject.replace('/', ' → ')

export const warningMessages = sectionMessages(
  {
    title: 'Warnings',
    below: 'listed below the nodes',
    headline: (count: number) =>
      count === 1 ? '1 warning needs attention' : `${count} warnings need attention`,
    levels: { warn: 'Warning', bad: 'Critical' },
    kinds: english,
  },
  {
    title: '경고',
    below: '노드 아래에 목록이 있습니다',
    headline: (count) => `확인이 필요한 경고가 ${count}개 있습니다`,
    levels: { warn: '경고', bad: '심각' },
    kinds: {
      'certificate-expiring': {
        problem: ({ node, subject, value }) =>
          `${node}번 노드의 인증서(${subject})가 ${value > 0 ? `${duration(value)} 뒤에 만료됩니다` : `${duration(-value)} 전에 만료되었습니다`}`,
        advice: () => '`dure certificates create`로 갱신하고, 파일을 노드와 클라이언트에 복사하세요',
      },
      'disk-filling': {
        problem: ({ node, value }) => `${node}번 노드의 디스크 여유 공간이 ${roughBytes(value)}뿐입니다`,
        advice: () => '쓰기가 거부되기 전에 공간을 늘리거나 데이터를 삭제하세요',
      },
      'disk-full': {
        problem: ({ node, value }) =>
          `${node}번 노드의 디스크가 거의 찼습니다(여유 공간 ${roughBytes(value)})`,
        advice: () => '공간을 늘리거나 데이터를 삭제하세요. 과반수에 여유가 없으면 새 데이터가 거부됩니다',
      },
      'link-down': {
        problem: (facts) => `${link(facts)} 링크가 끊겨 ${duration(facts.value)} 동안 복제하지 못했습니다`,
        advice: () => '`dure link list`에서 오류를 확인하세요',
      },
      'link-behind': {
        problem: (facts) => `${link(facts)} 링크가 ${duration(facts.value)} 뒤처져 있습니다`,
        advice: () => '클러스터 사이의 네트워크와 부하를 확인하세요',
      },
      'backup-old': {
        problem: ({ value }) => `마지막 백업이 ${duration(value)} 전입니다`,
        advice: () => '`dure backup`을 실행하는 작업과 파일을 저장할 공간을 확인하세요',
      },
      'frequent-elections': {
        problem: ({ value }) => `${ELECTIONS_WINDOW_MINUTES}분 동안 리더 선출이 ${value}번 이상 있었습니다`,
        advice: () => 'CPU, 디스크, 네트워크를 확인하거나 `--election-timeout`을 늘리세요',
      },
      'learner-stalled': {
        problem: ({ node, value }) =>
          `러너인 ${node}번 노드의 복제가 ${duration(value)} 동안 진행되지 않았습니다`,
        advice: () => '그 노드의 로그, 디스크, 네트워크를 확인하세요',
      },
    },
  },
)
