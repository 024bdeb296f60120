export interface PollOptions<Result> {
  /** Tabs share the answers to questions of the same name. */
  readonly key: string
  /** The pause after an answer that took so long. */
  readonly pauseMs: (tookMs: number) => number
  readonly request: () => Promise<Result>
  readonly onResult: (response: Result) => void
  readonly onError: (error: Error) => void
  /** Whether this tab can use the answer of another one. By default it can. */
  readonly fits?: (response: Result) => boolean
}

export interface Poll<Result> {
  pollNow(): void
  /** Cuts a long pause down to this length. Tabs that stand by for one that asks so often keep waiting. */
  shortenPause(pauseMs: number): void
  /** Takes an answer that came another way, and passes it on. It postpones the requests of all tabs. */
  share(response: Result): void
  stop(): void
}

/** A tab that stands by leaves at least this time to the tab that asked last. */
const PRECEDENCE_MS = 500

/**
 * Asks the server at once, and then again and again while the tab is visible. One tab asks for the whole browser: it passes each answer on,
 * and a tab that receives one postpones its own request. When answers stop coming, the tab whose timer fires first takes over.
 */
export function poll<Result>({
  key: question,
  pauseMs,
  request: ask,
  onResult: take,
  onError: fail,
  fits,
}: PollOptions<Result>): Poll<Result> {
  const tabs = new BroadcastChannel(question)
  let timer: ReturnType<typeof setTimeout> | undefined
  let pause = { fromAt: 0, ms: 0 }
  let isStandingBy = false
  let isAsking = false
  let isStopped = false
  const isIdle = (): boolean => !isAsking && !isStopped && !document.hidden

  const askIn = (ms: number): void => {
    clearTimeout(timer)
    timer = setTimeout(pollNow, ms)
    pause = { fromAt: performance.now(), ms }
  }
  const standBy = (nextMs: number): void => {
    isStandingBy = true
    askIn(nextMs * (2 + Math.random()))
  }

  async function pollNow(): Promise<void> {
    if (!isIdle()) return
    isAsking = true
    isStandingBy = false
    const beganAt = performance.now()
    const nextMs = (): number => pauseMs(performance.now() - beganAt)
    try {
      const response = await ask()
      if (isStopped) return
      tabs.postMessage({ answer: response, nextMs: nextMs() })
      take(response)
    } catch (error) {
      if (!isStopped) fail(error as Error)
    }
    isAsking = false
    askIn(nextMs())
  }

  tabs.onmessage = ({ data: { answer, nextMs } }: MessageEvent<{ answer: Result; nextMs: number }>) => {
    if (!isIdle() || fits?.(answer) === false) return
    take(answer)
    standBy(nextMs)
  }
  document.addEventListener('visibilitychange', pollNow)
  void pollNow()
  return {
    pollNow,
    shortenPause(ms) {
      if (pause.ms <= 3 * ms) return
      // All tabs are told at once, and only one of them should ask.
      const laterMs = isStandingBy ? PRECEDENCE_MS * (1 + Math.random()) : 0
      askIn(Math.max(0, pause.fromAt + ms - performance.now()) + laterMs)
    },
    share(answer) {
      if (isStopped) return
      tabs.postMessage({ answer, nextMs: pauseMs(0) })
      take(answer)
      standBy(pauseMs(0))
    },
    stop() {
      isStopped = true
      clearTimeout(timer)
      tabs.close()
      document.removeEventListener('visibilitychange', pollNow)
    },
  }
}
