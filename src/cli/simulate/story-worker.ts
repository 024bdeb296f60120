import { parentPort } from 'node:worker_threads'
import { playStory, type StoryRequest } from '../../proof/simulation/agreement/stories/catalogue.ts'

// Runs on its own thread, so that the dashboard stays responsive during a simulation.
parentPort?.on('message', (request: StoryRequest) => {
  parentPort?.postMessage(playStory(request))
})
