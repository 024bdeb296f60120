// The application of the NestJS guide, with the routes of `shutdown-check.ts`.
const { NestFactory } = require('@nestjs/core')
const { Dure } = require('dure')
const { DataSource } = require('typeorm')
const { AppModule } = require('./dist/app.module')
const { slowWork } = require('./slow-work.cjs')

async function main() {
  const app = await NestFactory.create(AppModule)
  const dure = app.get(Dure)
  const work = await slowWork(dure)
  const routes = app.getHttpAdapter()
  routes.post('/results/:kind', async ({ params }, response) => response.send(await work.result(params.kind)))
  routes.get('/events', (_request, response) => work.stream(response))
  app.enableShutdownHooks()
  await app.listen(0, '127.0.0.1')
  // Jobs may use TypeORM until they have finished.
  const close = dure.close.bind(dure)
  dure.close = () => close().then(() => app.get(DataSource).query('select 1'))
  console.log(`listening on ${await app.getUrl()}`)
}
void main()
