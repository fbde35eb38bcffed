/** Starts the job queue that `QUEUE` names, as an application does on an empty database. */
const { QUEUE: name = '', DATABASE_URL: connectionString } = process.env
const library = await import(name)

if (name.startsWith('graphile-worker')) {
  await library.run({ connectionString, taskList: { greet: () => {} }, noHandleSignals: true })
} else {
  const boss = new (library.PgBoss ?? library.default)(connectionString)
  await boss.start()
  await Promise.all(['a', 'b', 'c', 'd'].map(async (queue) => boss.createQueue(queue)))
}

export const fetch = (): Response => new Response()
