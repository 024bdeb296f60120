import type { Text } from './text-en.ts'

const ms = (timeMs: number): string => `${Math.round(timeMs)} ms`

export const ko: Text = {
  setting: (delayMs) =>
    `호텔에는 클러스터의 노드마다 하나씩 창구 세 곳이 있고, 각 노드는 예약의 복제본을 저장합니다. 노드는 실제 프로세스입니다. 복제를 늦추기 위해 노드 2와 3은 다른 노드로 보내는 모든 메시지를 ${delayMs} ms 지연합니다.`,
  writesTitle: '쓰기 방식',
  writes: {
    inTurn: { name: '순차 쓰기', meaning: '복제본에 하나씩 차례로 쓰고, 모두 끝날 때까지 기다립니다.' },
    background: {
      name: '백그라운드 복제',
      meaning: '자기 노드의 복제본에 쓰고 응답합니다. 나머지 복제본에는 백그라운드에서 복제됩니다.',
    },
    logAtOnce: {
      name: '로그, 즉시 응답',
      meaning:
        '요청을 로그에 발행하고 "접수됨"이라고 응답합니다. 컨슈머가 나중에 객실을 배정하고 복제본에 씁니다.',
    },
    primary: {
      name: '프라이머리',
      meaning: '객실이 아직 비어 있을 때만 예약을 쓰도록 프라이머리에 요청합니다.',
    },
    logAndWait: { name: '로그, 결정 대기', meaning: '요청을 로그에 발행하고 컨슈머의 결정을 기다립니다.' },
  },
  readsTitle: '읽기 방식',
  reads: {
    one: { name: '하나', meaning: '자기 노드의 복제본만 읽습니다.' },
    majority: { name: '과반수', meaning: '복제본 세 개 중 두 개를 읽습니다.' },
    all: { name: '전체', meaning: '복제본 세 개를 모두 읽습니다.' },
    leader: { name: '리더', meaning: '쓰기 순서를 정하는 프라이머리나 리더에서 읽습니다.' },
  },
  experimentsTitle: '표의 각 행에서 실행하는 두 가지 실험',
  experiments: (rooms) => [
    {
      name: '한산한 날',
      meaning: `객실 ${rooms}개를 손님이 한 명씩 예약합니다. 손님이 응답을 받자마자 나머지 두 창구가 그 객실을 조회합니다.`,
    },
    {
      name: '붐비는 날',
      meaning: `다른 객실 ${rooms}개에 손님이 두 명씩 몰려, 창구 2와 3에서 동시에 예약합니다.`,
    },
  ],
  writeColumn: '쓰기',
  readColumn: '읽기',
  columns: [
    {
      name: '예약',
      meaning:
        '한산한 날에 손님이 응답을 받기까지 걸린 시간의 중앙값입니다. "로그, 즉시 응답" 외에는 객실이 비었는지 확인하는 읽기가 포함됩니다.',
    },
    { name: '조회', meaning: '한산한 날에 읽기에 걸린 시간의 중앙값입니다.' },
    { name: '오래된 읽기', meaning: '손님이 이미 응답을 받았는데도 객실이 비어 있다고 나온 조회입니다.' },
    { name: '중복 판매', meaning: '붐비는 날에 두 명 이상의 손님에게 확정된 객실입니다.' },
    { name: '접수 후 거절', meaning: '붐비는 날에 접수되었지만 객실을 배정받지 못한 요청입니다.' },
    {
      name: '검사기',
      meaning:
        '창구가 하나뿐이었어도 붐비는 날의 응답이 모두 나올 수 있는지(선형성)를 판정합니다. valid는 가능, invalid는 불가능입니다. "접수됨"은 결정이 아니므로 판정하지 않습니다.',
    },
  ],
  findingsTitle: '이번 실행에서 확인한 것',
  unexpected:
    '예상과 다른 결과입니다. 컴퓨터에 부하가 높으면 효과가 가려질 수 있으니 예제를 다시 실행해 보세요.',
  findings: {
    writeLatency: (inTurn, background) => ({
      seen: `복제본 하나에서 읽을 때, 예약에 걸린 시간은 순차 쓰기가 ${ms(inTurn.bookingMs)}, 백그라운드 복제가 ${ms(background.bookingMs)}였습니다.`,
      why: '순차 쓰기는 다른 복제본까지의 왕복 시간이 모두 더해지지만, 백그라운드 복제는 왕복을 기다리지 않습니다.',
    }),
    readLatency: (one, majority, all) => ({
      seen: `백그라운드 복제에서 조회에 걸린 시간은 하나를 읽을 때 ${ms(one.readMs)}, 과반수는 ${ms(majority.readMs)}, 전체는 ${ms(all.readMs)}였습니다.`,
      why: '읽기는 필요한 복제본 중 가장 느린 것을 기다립니다.',
    }),
    staleReads: (one, majority, all) => ({
      seen: `그 조회 ${one.reads}건 중 오래된 읽기는 하나를 읽을 때 ${one.staleReads}건, 과반수는 ${majority.staleReads}건, 전체는 ${all.staleReads}건이었습니다.`,
      why: '손님이 응답을 받는 시점에는 예약이 복제본 하나에만 있을 수 있습니다. 세 개를 모두 읽어야 그 복제본이 반드시 포함됩니다(W + R > N).',
    }),
    soldTwice: ({ soldTwice, sold }) => ({
      seen: `모든 복제본에 쓰고 모든 복제본에서 읽었을 때, 객실 ${sold}개 중 ${soldTwice}개가 중복 판매되었습니다.`,
      why: '두 창구 모두 상대가 쓰기 전에 객실이 비어 있다고 읽었기 때문입니다. 최신 값을 읽어도 읽기와 뒤따르는 쓰기가 원자적으로 실행되지는 않습니다.',
    }),
    atOnce: (atOnce, waiting) => ({
      seen: `로그는 즉시 응답할 때 ${ms(atOnce.bookingMs)}, 결정을 기다릴 때 ${ms(waiting.bookingMs)}가 걸렸습니다. 즉시 응답한 직후에 전체를 읽은 조회 ${atOnce.reads}건 중 ${atOnce.staleReads}건이 오래된 읽기였습니다.`,
      why: '즉시 응답은 과반수가 요청을 로그에 저장할 때까지만 기다립니다. W + R > N은 완료된 쓰기에만 적용되므로 여기서는 도움이 되지 않습니다. 컨슈머가 아직 예약을 쓰지 않았기 때문입니다.',
    }),
    accepted: ({ accepted, refusedLater, soldTwice }) => ({
      seen: `붐비는 날에 로그는 요청 ${accepted}건을 접수하고 그중 ${refusedLater}건을 나중에 거절했으며, 중복 판매된 객실은 ${soldTwice}개였습니다.`,
      why: '접수는 예약 확정이 아닙니다. 즉시 응답하는 호텔은 결정을 나중에 따로 알려야 하고, 손님은 그 결정을 기다려야 합니다.',
    }),
    safe: (primary, waiting) => ({
      seen: `중복 판매된 객실은 프라이머리에서 ${primary.soldTwice}개, 결정을 기다리는 로그에서 ${waiting.soldTwice}개였습니다.`,
      why: '두 방식 모두 한곳에서 같은 객실에 대한 요청의 순서를 정하고, 창구는 결정이 난 뒤에만 응답합니다.',
    }),
  },
}
