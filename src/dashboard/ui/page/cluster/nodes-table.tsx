import { formatCount } from '../../common/scale.ts'
import { entriesBehind, logPositions, type NodeMoment, roleOf } from '../../view/histories.ts'
import { messages } from '../language.tsx'
import { ActionButton } from '../shell/commands.tsx'
import { dashboardState, histories, moments, shownAt } from '../state.ts'
import { labelOf } from './ring.tsx'

/** One row per node, with its actions. */
export function NodesTable() {
  const all = moments.value
  const hasButtons = dashboardState.value?.commands != null
  const positions = logPositions(histories.value, shownAt.value)
  const names = messages.value.nodes
  return (
    <table class="nodes">
      <thead>
        <tr>
          <th scope="col">{names.node}</th>
          <th scope="col">{names.role}</th>
          <th scope="col" class="number">
            {names.term}
          </th>
          <th scope="col" class="number">
            {names.log}
          </th>
          <th scope="col" class="number">
            {names.behind}
          </th>
          <th scope="col" class="number">
            {names.requests}
          </th>
          <th scope="col" class="unreached">
            {names.unreached}
          </th>
          {hasButtons && (
            <th scope="col">
              <span class="unseen">{names.actions}</span>
            </th>
          )}
        </tr>
      </thead>
      <tbody>
        {all.map((moment) => (
          <Row
            key={moment.node}
            moment={moment}
            position={positions.get(moment.node)}
            hasButtons={hasButtons}
          />
        ))}
      </tbody>
    </table>
  )
}

interface RowProps {
  readonly moment: NodeMoment
  readonly position: number | undefined
  readonly hasButtons: boolean
}

function Row({ moment, position, hasButtons }: RowProps) {
  const { node, life, state, statistics, ending } = moment
  const isUp = life === 'running'
  const known = isUp ? statistics : undefined
  const http = histories.value.find((history) => history.node === node)?.http
  return (
    <tr class={isUp ? '' : 'away'}>
      <th scope="row" title={`http://${http}`}>
        {node}
      </th>
      <td title={ending}>
        <span class={`role ${roleOf(moment)}`}>{labelOf(moment)}</span>
      </td>
      <td class="number">{isUp && state !== undefined ? state.term : '–'}</td>
      <td class="number">{position === undefined ? '–' : formatCount(position)}</td>
      <td class="number">{known === undefined ? '–' : formatCount(entriesBehind(histories.value, known))}</td>
      <td class="number">{known === undefined ? '–' : formatCount(known.requests)}</td>
      <td class="unreached">
        {isUp && state !== undefined && state.unreachable.length > 0 ? state.unreachable.join(', ') : '–'}
      </td>
      {hasButtons && (
        <td class="actions">
          <Buttons moment={moment} />
        </td>
      )}
    </tr>
  )
}

function Buttons({ moment: { node, life } }: { readonly moment: NodeMoment }) {
  const { start, resume, pause, kill, cutOff } = messages.value.nodes
  if (life === 'dead') {
    return (
      <ActionButton action={{ command: 'start', node }} label={start.label(node)}>
        {start.text}
      </ActionButton>
    )
  }
  if (life === 'paused') {
    return (
      <ActionButton action={{ command: 'resume', node }} label={resume.label(node)}>
        {resume.text}
      </ActionButton>
    )
  }
  const others = moments.value.flatMap((other) => (other.node === node ? [] : [other.node]))
  return (
    <>
      <ActionButton action={{ command: 'pause', node }} label={pause.label(node)}>
        {pause.text}
      </ActionButton>
      <ActionButton action={{ command: 'kill', node }} label={kill.label(node)}>
        {kill.text}
      </ActionButton>
      {others.length > 0 && (
        <ActionButton
          action={{ command: 'partition', split: `${node}|${others.join(',')}` }}
          label={cutOff.label(node)}
        >
          {cutOff.text}
        </ActionButton>
      )}
    </>
  )
}
