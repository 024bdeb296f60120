import { useLayoutEffect, useState } from 'preact/hooks'
import { type Frame, recordRun } from './record-run.ts'
import type { Scenario } from './scenario.ts'

/** Long enough to read the sentence. */
const durationMs = ({ said }: Frame): number => 1_000 + 25 * said.en.length

export interface Player {
  readonly scenario: Scenario
  readonly frames: readonly Frame[]
  readonly step: number
  readonly isPlaying: boolean
  /** Shows a step, and pauses. */
  seek(step: number): void
  play(): void
  /** Shows a run at the reader's last action, or else at its start, and returns that step. It plays unless paused. */
  load(scenario: Scenario): number
}

export function usePlayer(initial: { readonly scenario: Scenario; readonly step: number }): Player {
  const [{ scenario, frames }, setRun] = useState(() => ({
    scenario: initial.scenario,
    frames: recordRun(initial.scenario),
  }))
  const last = frames.length - 1
  const [step, setStep] = useState(Math.min(initial.step, last))
  const [mode, setMode] = useState<'idle' | 'playing' | 'paused'>('idle')
  const isPlaying = mode === 'playing' && step < last

  // A layout effect is cleaned up before the old timer can fire, and so it never advances a run that was replaced.
  useLayoutEffect(() => {
    if (!isPlaying) return undefined
    const timer = setTimeout(() => setStep(step + 1), durationMs(frames[step]!))
    return () => clearTimeout(timer)
  }, [isPlaying, step, frames])

  return {
    scenario,
    frames,
    step,
    isPlaying,
    seek(to) {
      setMode('paused')
      setStep(Math.max(0, Math.min(to, last)))
    },
    play() {
      setMode('playing')
      setStep(step === last ? 0 : step + 1)
    },
    load(next) {
      const recorded = recordRun(next)
      const count = next.actions.length === 0 ? 0 : recorded.at(-1)!.performed
      const first = recorded.findIndex(({ performed }) => performed === count)
      setRun({ scenario: next, frames: recorded })
      setStep(first)
      if (mode === 'idle') setMode('playing')
      return first
    },
  }
}
