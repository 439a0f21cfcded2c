const { homedir } = require('node:os');
const { settings } = require('./settings.cjs');

module.exports = {
  apps: [
    {
      name: 'shop',
      // PM2 keeps the paths of the first start, so they must not name a release.
      cwd: homedir(),
      script: 'current/server.mjs',
      exec_mode: 'cluster',
      // A reload keeps the number of workers. To change it, also run `pm2 scale shop N`.
      instances: Number(settings.WORKERS || 1),
      env: { NODE_ENV: 'production' },
      time: true,
      // An old worker stops when its replacement listens. A large store takes a while to open.
      listen_timeout: 60_000,
      // Longer than the timeout of closeOnSignals.
      kill_timeout: 15_000,
      // PM2 must not give up on a voter. Add neither wait_ready nor a restart delay: with those, a reload during a
      // worker's start can leave a duplicate that PM2 does not track, and that runs the old release for good.
      max_restarts: 1_000_000,
    },
  ],
};
