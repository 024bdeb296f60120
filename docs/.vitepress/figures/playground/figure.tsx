import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { type NodeId, nodeId } from '../../../../src/foundation/ids.ts'
import type { StoryAction } from '../../../../src/proof/simulation/agreement/stories/story-cluster.ts'
import type { ProtocolName } from '../../../../src/protocols/story/protocol-names.ts'
import type { FigureProps } from '../common/language.ts'
import { Controls } from './controls.tsx'
import { InvalidLink, readLink, writeLink } from './link.ts'
import { LogTable } from './log-table.tsx'
import { MessageInspector } from './message-inspector.tsx'
import { Network } from './network.tsx'
import {
  ACTIONS_MAX,
  isPreset,
  isStory,
  type Preset,
  presetOf,
  presetsOf,
  type Scenario,
  withAction,
} from './scenario.ts'
import { type Labels, labelsIn, presetLabel, protocolLabels } from './text.ts'
import { Events, Timeline } from './timeline.tsx'
import { usePlayer } from './use-player.ts'
import './playground.css'

function readAddress(labels: Labels): { scenario: Scenario; step: number; problem?: string } {
  try {
    return readLink(location.search)
  } catch (error) {
    if (!(error instanceof InvalidLink)) throw error
    return { ...readLink(''), problem: labels.invalidLink(error.message) }
  }
}

export function Figure({ language }: FigureProps): VNode {
  const labels = labelsIn[language]
  const [initial] = useState(() => readAddress(labels))
  const [problem, setProblem] = useState(initial.problem)
  const [copied, setCopied] = useState<{ link: string; notice: string }>()
  const [showsEvents, setShowsEvents] = useState(false)
  const player = usePlayer(initial)
  const { scenario, frames, step } = player
  const { protocol, preset } = scenario
  const frame = frames[step]!
  const [chosenNode, setChosenNode] = useState(nodeId(1))
  const selected: NodeId = frame.nodes.some(({ node }) => node === chosenNode) ? chosenNode : nodeId(1)
  const [inspectedId, setInspectedId] = useState<number>()
  const inspected = frame.inFlight.find(({ id }) => id === inspectedId)
  const link = writeLink(scenario, step)
  const setAddress = (query: string): void =>
    history.replaceState(history.state, '', `${query}#${labels.anchor}`)

  function load(next: Scenario): void {
    const shownStep = player.load(next)
    setProblem(undefined)
    setInspectedId(undefined)
    setAddress(writeLink(next, shownStep))
  }
  function act(action: StoryAction): void {
    const next = withAction(scenario, frame, action)
    if (next.actions.length > ACTIONS_MAX) setProblem(labels.tooManyActions(ACTIONS_MAX))
    else load(next)
  }
  function inspect(id: number | undefined): void {
    player.seek(step)
    setInspectedId(id)
  }
  const loadProtocol = (name: ProtocolName): void =>
    load(presetOf(name, presetsOf(name).includes(preset) ? preset : 'leader-dies'))
  async function copyLink(): Promise<void> {
    player.seek(step)
    setAddress(link)
    try {
      await navigator.clipboard.writeText(location.href)
      setCopied({ link, notice: labels.copied })
    } catch {
      setCopied({ link, notice: labels.notCopied })
    }
  }

  const view = { frame, labels, selected, onSelect: setChosenNode }

  return (
    <div class="pg">
      <div class="figure-row pg-choices">
        <fieldset class="pg-protocols" aria-label={labels.protocol}>
          {(Object.keys(protocolLabels) as ProtocolName[]).map((name) => (
            <button
              type="button"
              key={name}
              class="figure-button"
              aria-pressed={name === protocol}
              onClick={() => loadProtocol(name)}
            >
              {protocolLabels[name]}
            </button>
          ))}
        </fieldset>
        <select
          class="figure-field pg-protocol-list"
          aria-label={labels.protocol}
          value={protocol}
          onChange={({ currentTarget }) => loadProtocol(currentTarget.value as ProtocolName)}
        >
          {Object.entries(protocolLabels).map(([name, label]) => (
            <option key={name} value={name}>
              {label}
            </option>
          ))}
        </select>
        <label class="pg-preset">
          <span class="figure-note">{labels.preset}</span>
          <select
            aria-label={labels.preset}
            class="figure-field"
            value={isPreset(scenario) ? preset : 'own'}
            onChange={({ currentTarget }) => load(presetOf(protocol, currentTarget.value as Preset))}
          >
            {presetsOf(protocol).map((name) => (
              <option key={name} value={name}>
                {presetLabel(protocol, name)[language]}
              </option>
            ))}
            {!isPreset(scenario) && (
              <option value="own" disabled>
                {labels.ownRun}
              </option>
            )}
          </select>
        </label>
      </div>
      <Timeline player={player} language={language} />
      <Network {...view} step={step} inspected={inspected} onInspect={inspect} />
      <LogTable {...view} protocol={protocol} />
      <Controls {...view} scenario={scenario} onAct={act} onChange={load} onRefuse={setProblem} />
      <MessageInspector
        frame={frame}
        language={language}
        inspected={inspected}
        onInspect={inspect}
        onDrop={(message) => act({ type: 'drop', message })}
      />
      {problem !== undefined && (
        <div class="figure-verdict warn" role="alert">
          {problem}
        </div>
      )}
      <div class={`figure-verdict pg-verdict ${frame.verdict.tone}`} role="status">
        <b>{labels.checker}</b> <span>{frame.verdict.said[language]}</span>
      </div>
      <Events player={player} language={language} isOpen={showsEvents} />
      <div class="figure-row pg-footer">
        <button
          type="button"
          class="figure-button pg-show-events"
          aria-expanded={showsEvents}
          onClick={() => setShowsEvents(!showsEvents)}
        >
          {labels.events}
        </button>
        <button type="button" class="figure-button" onClick={copyLink}>
          {labels.copy}
        </button>
        <span class="figure-note" aria-live="polite">
          {copied?.link === link && copied.notice}
        </span>
        {isPreset(scenario) && isStory(preset) && (
          <span class="figure-note pg-command pg-end">
            npx dure simulate <span class="cli-flag">--protocol {protocol}</span>{' '}
            <span class="cli-flag">--show {preset}</span>
          </span>
        )}
      </div>
    </div>
  )
}
