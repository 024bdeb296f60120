export type Language = 'en' | 'ko'
type Titles = Readonly<Record<string, Readonly<Record<Language, string>>>>

/** The loads that the READMEs always show, with their titles there. The worst loss follows them. */
export const HEADLINES: Titles = {
  'PostgreSQL: drain with default settings': {
    en: 'Jobs drained from a backlog on PostgreSQL, one process, each library with its defaults',
    ko: 'PostgreSQL에서 적체 작업 처리, 단일 프로세스, 모든 라이브러리가 기본 설정',
  },
  'PostgreSQL: drain with default settings, against tuned peers': {
    en: "Dure's defaults against the other libraries tuned for throughput",
    ko: 'Dure는 기본 설정, 다른 라이브러리는 처리량에 맞게 튜닝',
  },
  'PostgreSQL: drain jobs of 1 ms, concurrency 10': {
    en: 'Jobs of 1 ms drained on PostgreSQL, one process, concurrency 10',
    ko: 'PostgreSQL에서 1 ms 작업 처리, 단일 프로세스, 동시 실행 10개',
  },
  'PostgreSQL: drain jobs of 1 ms, concurrency 10, against tuned peers': {
    en: 'Jobs of 1 ms against the other libraries with their batching',
    ko: '1 ms 작업 처리, 다른 라이브러리는 배치 처리 사용',
  },
  'PostgreSQL: 20 jobs/s: median start': {
    en: 'Median time until a job starts, at 20 jobs a second on PostgreSQL',
    ko: 'PostgreSQL에서 초당 작업 20개일 때 작업이 시작되기까지의 시간, 중앙값',
  },
  'PostgreSQL: drain a backlog, 4 processes': {
    en: 'Jobs drained from a backlog on PostgreSQL, four worker processes',
    ko: 'PostgreSQL에서 적체 작업 처리, 워커 프로세스 4개',
  },
  'PostgreSQL: sagas, 64 in flight': {
    en: 'Three-step sagas on PostgreSQL, one process, 64 in flight',
    ko: 'PostgreSQL에서 3단계 사가, 단일 프로세스, 동시 실행 64개',
  },
  'Writes, 256 in flight': { en: 'Writes, three nodes, 256 in flight', ko: '쓰기, 3노드, 동시 요청 256개' },
  'Failover after `kill -9`, median of 7': {
    en: 'Failover after `kill -9` of the leader, median',
    ko: '리더를 `kill -9`한 뒤 장애 조치 시간, 중앙값',
  },
}

/** Also has the likely worst losses. Any other load keeps its title from the benchmarks page. */
export const TITLES: Titles = {
  ...HEADLINES,
  'Locks, 64 in flight': { en: 'Locks, three nodes, 64 in flight', ko: '잠금, 3노드, 동시 요청 64개' },
  'PostgreSQL: locks, 1 in flight': {
    en: 'Locks on PostgreSQL, one at a time',
    ko: 'PostgreSQL에서 잠금, 한 번에 하나씩',
  },
  'PostgreSQL: clear() of 100,000 jobs, CPU': {
    en: 'CPU time to clear 100,000 jobs on PostgreSQL',
    ko: 'PostgreSQL에서 작업 100,000개를 비우는 데 드는 CPU 시간',
  },
}

export const WORDS = {
  en: {
    columns: ['Load', 'Dure', 'Best of the others', 'Dure is', 'Version'],
    worst: "Dure's worst loss",
    better: (times: string): string => `${times}× better`,
    worse: (times: string): string => `${times}× worse`,
  },
  ko: {
    columns: ['부하', 'Dure', '가장 앞선 비교 대상', 'Dure의 결과', '버전'],
    worst: 'Dure가 가장 크게 뒤지는 항목',
    better: (times: string): string => `${times}배 앞섬`,
    worse: (times: string): string => `${times}배 뒤짐`,
  },
} as const
