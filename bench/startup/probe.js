/** Preloaded into every service. Reports CPU time and resident memory when the parent process requests them. */
process.on('message', () => {
  const { user, system } = process.cpuUsage()
  process.send({ sample: { cpuMs: (user + system) / 1_000, rss: process.memoryUsage.rss() } })
})
process.on('disconnect', () => process.exit(0))
