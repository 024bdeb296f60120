import { valueAt, words } from '../../../../src/proof/simulation/agreement/stories/narrations/words.ts'
import type { ProtocolName } from '../../../../src/protocols/story/protocol-names.ts'
import type { Words } from '../../../../src/protocols/story/story.ts'
import type { Preset } from './scenario.ts'

/** In the order of the page. */
export const protocolLabels: Readonly<Record<ProtocolName, string>> = {
  raft: 'Raft',
  paxos: 'Paxos',
  zab: 'ZAB',
  pbft: 'PBFT',
  'two-phase': '2PC',
  'three-phase': '3PC',
}

/** The events and verdicts that do not occur in the stories. */
export const sentences = {
  started: words('The nodes started with empty logs.', '모든 노드가 빈 로그로 시작했습니다.'),
  began: words(
    'Node 1, the coordinator, began a transaction.',
    '코디네이터인 1번 노드가 트랜잭션을 시작했습니다.',
  ),
  proposed: (value: string): Words =>
    words(`A client proposed “${value}”.`, `클라이언트가 ‘${value}’ 값을 제안했습니다.`),
  crashed: words('WHO crashed.', 'WHO가 다운되었습니다.'),
  ended: words(
    'The run ends here, until you act.',
    '실행은 여기까지입니다. 노드를 조작하면 이어서 실행됩니다.',
  ),
  agreedSoFar: words('No conflicting decisions so far.', '아직 어긋난 결정은 없습니다.'),
  waiting: ({ en, ko }: Words): Words =>
    words(
      `No conflicting decisions, but a decision is still missing on ${en}.`,
      `어긋난 결정은 없지만, ${ko}가 아직 결정을 기다리고 있습니다.`,
    ),
  lostValues({ en, ko }: Words, values: readonly string[]): Words {
    const named = values.map((value) => valueAt(value))
    return words(
      `${en} Never committed, and lost: ${named.map((value) => value.en).join(', ')}.`,
      `${ko} 커밋되지 못하고 사라진 값: ${named.map((value) => value.ko).join(', ')}.`,
    )
  },
  failed: (error: string): Words =>
    words(`An error stopped the simulation. ${error}`, `오류로 시뮬레이션이 멈췄습니다. ${error}`),
}

const presets: Readonly<Record<Preset, Words>> = {
  'no-fault': words('No fault', '장애 없음'),
  'leader-dies': words('The leader crashes', '리더 장애'),
  'network-splits': words('The network splits', '네트워크 분할'),
  'one-lies': words('One node lies', '노드 하나가 거짓말'),
  'two-lie': words('Two nodes lie', '노드 둘이 거짓말'),
  'split-vote': words('A split vote', '표가 갈리는 선거'),
  'lost-write': words('A write to the minority is lost', '소수 쪽에 쓴 값의 유실'),
}

const commitPresets: Readonly<Partial<Record<`${ProtocolName} ${Preset}`, Words>>> = {
  'two-phase leader-dies': words('The coordinator crashes: nodes block', '코디네이터 장애: 진행이 막힘'),
  'three-phase leader-dies': words('The coordinator crashes', '코디네이터 장애'),
  'three-phase network-splits': words('The network splits: nodes disagree', '네트워크 분할: 결정이 엇갈림'),
}

export const presetLabel = (protocol: ProtocolName, preset: Preset): Words =>
  commitPresets[`${protocol} ${preset}`] ?? presets[preset]

const en = {
  /** The anchor of the heading above the figure. */
  anchor: 'playground',
  protocol: 'Protocol',
  preset: 'Preset',
  ownRun: 'Your own run',
  play: 'Play',
  pause: 'Pause',
  replay: 'Replay',
  rewind: 'Rewind to the start',
  back: 'Previous step',
  next: 'Next step',
  step: 'Step',
  events: 'Events',
  checker: 'Checker',
  node: (node: number): string => `Node ${node}`,
  crash: 'Crash',
  restart: 'Restart',
  cutOff: 'Cut off',
  rejoin: 'Rejoin',
  timeOut: 'Time out',
  lie: 'Lie',
  sendTo: (node: number): string => `Send to ${node}`,
  message: 'Message',
  inspect: (count: number): string => `Inspect a message (${count} in flight)`,
  drop: 'Drop',
  hint: 'Click a node or a message to select it.',
  timer: 'timer',
  index: 'index',
  slot: 'slot',
  committed: 'committed',
  heal: 'Rejoin all',
  value: 'Value',
  propose: 'Propose',
  copy: 'Copy link',
  copied: 'Copied a link to this step.',
  notCopied: 'Copy the link from the address bar.',
  network: (count: number): string => `The network. Messages in flight: ${count}`,
  inFlight: 'in flight',
  delivered: 'delivered',
  lost: 'lost',
  stored: 'stored',
  decided: 'decided',
  noOp: 'no-op',
  missing: 'missing entry',
  unchecked: 'not checked',
  roles: {
    running: 'Running',
    follower: 'Follower',
    'pre-candidate': 'Pre-candidate',
    candidate: 'Candidate',
    leader: 'Leader',
    coordinator: 'Coordinator',
    participant: 'Participant',
    byzantine: 'Byzantine',
    down: 'Crashed',
  },
  terms: { raft: 'term', paxos: 'ballot', zab: 'epoch', pbft: 'view' },
  stages: {
    working: 'working',
    ready: 'voted yes, locked',
    'pre-committed': 'pre-committed',
    committed: 'committed',
    aborted: 'aborted',
  },
  invalidValue: 'Enter a new value of one to four letters or digits.',
  invalidLink: (parameter: string): string =>
    `The link has an invalid “${parameter}” parameter, so this is the default run.`,
  tooManyActions: (max: number): string =>
    `A run can have at most ${max} actions. Rewind, or choose a preset.`,
  tooManyLiars: (max: number): string => `At most ${max} nodes can lie.`,
}

export type Labels = typeof en

const ko: Labels = {
  anchor: '플레이그라운드',
  protocol: '프로토콜',
  preset: '시나리오',
  ownRun: '직접 만든 시나리오',
  play: '재생',
  pause: '멈춤',
  replay: '다시 재생',
  rewind: '처음으로 되감기',
  back: '이전 단계',
  next: '다음 단계',
  step: '단계',
  events: '이벤트',
  checker: '검사 결과',
  node: (node) => `${node}번 노드`,
  crash: '강제 종료',
  restart: '재시작',
  cutOff: '분리',
  rejoin: '재연결',
  timeOut: '타임아웃',
  lie: '거짓말',
  sendTo: (node) => `${node}번에만 전송`,
  message: '메시지',
  inspect: (count) => `메시지 살펴보기 (전송 중 ${count}개)`,
  drop: '폐기',
  hint: '그림에서 노드나 메시지를 눌러 선택하세요.',
  timer: '타이머',
  index: '인덱스',
  slot: '슬롯',
  committed: '커밋됨',
  heal: '모두 재연결',
  value: '값',
  propose: '제안',
  copy: '링크 복사',
  copied: '이 단계의 링크를 복사했습니다.',
  notCopied: '주소 표시줄에서 링크를 복사하세요.',
  network: (count) => `네트워크. 전송 중인 메시지 ${count}개`,
  inFlight: '전송 중',
  delivered: '도착',
  lost: '유실',
  stored: '저장됨',
  decided: '결정됨',
  noOp: '빈 엔트리',
  missing: '받지 못한 엔트리',
  unchecked: '로그 검사 제외',
  roles: {
    running: '실행 중',
    follower: '팔로워',
    'pre-candidate': '예비 후보',
    candidate: '후보',
    leader: '리더',
    coordinator: '코디네이터',
    participant: '참여자',
    byzantine: '비잔틴',
    down: '다운',
  },
  terms: { raft: '임기', paxos: '제안 번호', zab: '에포크', pbft: '뷰' },
  stages: {
    working: '작업 중',
    ready: '찬성, 잠금 유지',
    'pre-committed': '사전 커밋',
    committed: '커밋',
    aborted: '중단',
  },
  invalidValue: '아직 제안하지 않은 값을 글자나 숫자 1~4자로 입력하세요.',
  invalidLink: (parameter) => `링크의 ‘${parameter}’ 값이 올바르지 않아 기본 시나리오를 표시합니다.`,
  tooManyActions: (max) => `조작은 ${max}번까지 할 수 있습니다. 되감거나 시나리오를 다시 고르세요.`,
  tooManyLiars: (max) => `거짓말하는 노드는 ${max}개까지 둘 수 있습니다.`,
}

export const labelsIn = { en, ko }
