//! Constructs a node's cluster services and starts their background tasks.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use transport::Peers;
use wrapping::Unwrapper;

use crate::auto_bootstrap::{Outcasts, Scaling, Takeover, Unattended};
use crate::backup::{Backups, Schedule, ScheduledBackups};
use crate::ca::{Authorities, CertificateOptions, Certificates, Naming, Vetting};
use crate::exposures::Exposures;
use crate::formats::Formats;
use crate::handles::{ClusterHandles, Handles};
use crate::kek::{Damaged, Kek, Maker, Observer, Pace, Reconciler, Renewal, Rewrapper};
use crate::leadership::{Fitness, Leadership, LogClock};
use crate::membership::drain::Leaving;
use crate::membership::joining::{
    Admissions, Approvals, Challenges, JoinTokens, Places, Reception,
};
use crate::membership::members::Members;
use crate::membership::operators::OperatorRotation;
use crate::membership::roster::Roster;
use crate::peer::client::Messenger;
use crate::peer::discovery::Whereabouts;
use crate::peer::handler::Answering;
use crate::peer::introduction::Introducer;
use crate::peer::reporter::Reporter;
use crate::peer::round_trips::RoundTrips;
use crate::recovery_kits::Kits;
use crate::settings::Settings;
use crate::state::WholeState;
use crate::status::condition::{Condition, Warnings};
use crate::status::follow_ups::FollowUps;
use crate::status::monitor::Monitor;
use crate::status::outage::OutageReporter;
use crate::status::overview::Overview;
use crate::status::poller::Surveyor;
use crate::token_cleanup::Expired;
use crate::wake::Wake;

/// Startup options for the background tasks.
#[derive(Clone, Debug)]
pub struct Options {
    /// The upper bound of the Raft election timeout.
    pub election_max: Duration,
    /// Enables requesting the client-facing certificate from the cluster CA. `None` if the operator
    /// supplies a certificate.
    pub certificate: Option<CertificateOptions>,
    /// This node's backup schedule, if any.
    pub schedule: Option<Schedule>,
}

impl Default for Options {
    fn default() -> Self {
        Self { election_max: Duration::from_millis(400), certificate: None, schedule: None }
    }
}

/// All cluster management services of one node. Each service owns its state, which clones share.
#[derive(Clone, Debug)]
pub struct ClusterServices {
    /// This node's health and readiness.
    pub condition: Condition,
    pub overview: Overview,
    pub members: Members,
    pub join_tokens: JoinTokens,
    pub approvals: Approvals,
    pub leadership: Leadership,
    pub leaving: Leaving,
    pub kek: Kek,
    pub exposures: Exposures,
    pub kits: Kits,
    pub operators: OperatorRotation,
    pub authorities: Authorities,
    pub certificates: Certificates,
    pub backups: Backups,
    pub settings: Settings,
    pub state: WholeState,
    pub unattended: Unattended,
    pub takeover: Takeover,
    pub outcasts: Outcasts,
    /// Handles RPCs from other nodes.
    pub answering: Answering,
    loops: Loops,
}

/// Components that only the background tasks use.
#[derive(Clone, Debug)]
struct Loops {
    handles: Handles,
    unwrapper: Unwrapper,
    peers: Peers,
    roster: Arc<Roster>,
    messenger: Messenger,
    reporter: Reporter,
    surveyor: Surveyor,
    formats: Formats,
    observer: Observer,
    maker: Maker,
    damaged: Damaged,
    scheduled: ScheduledBackups,
    scaling: Scaling,
    vetting: Vetting,
    wake: Wake,
}

impl ClusterServices {
    pub fn new(
        handles: ClusterHandles,
        unwrapper: Unwrapper,
        peers: Peers,
        roster: Arc<Roster>,
        warnings: Warnings,
        naming: Naming,
    ) -> Self {
        let handles = Arc::new(handles);
        let wake = Wake::default();
        handles.local.subscribe(Arc::new(wake.clone()));
        let damaged = Damaged::default();
        let condition = Condition::new(handles.clone(), unwrapper.clone(), warnings);
        let messenger = Messenger::new(handles.clone(), peers.clone(), roster.clone());
        let reporter = Reporter::new(handles.clone(), messenger.clone());
        let surveyor = Surveyor::new(handles.clone(), messenger.clone(), condition.clone());
        let leadership = Leadership::new(handles.clone(), surveyor.clone());
        let unattended = Unattended::new(handles.clone(), peers.clone(), roster.clone());
        let scaling = Scaling {
            handles: handles.clone(),
            messenger: messenger.clone(),
            surveyor: surveyor.clone(),
            unattended: unattended.clone(),
        };
        let leaving = Leaving::new(
            handles.clone(),
            messenger.clone(),
            condition.clone(),
            surveyor.clone(),
            leadership.clone(),
            scaling.clone(),
        );

        let formats = Formats::new(handles.clone(), messenger.clone(), wake.clone());
        let maker = Maker::new(handles.clone(), unwrapper.clone());
        let observer = Observer::new(
            handles.clone(),
            unwrapper.clone(),
            roster.clone(),
            formats.clone(),
            damaged.clone(),
        );
        let kek = Kek::new(handles.clone(), unwrapper.clone(), observer.clone(), maker.clone());

        let takeover =
            Takeover::new(handles.clone(), roster.clone(), messenger.clone(), unattended.clone());
        let outcasts = Outcasts::new(
            handles.clone(),
            unwrapper.clone(),
            peers.clone(),
            roster.clone(),
            condition.clone(),
            unattended.clone(),
        );

        let whereabouts = Whereabouts::new(
            handles.clone(),
            peers.clone(),
            roster.clone(),
            messenger.clone(),
            condition.clone(),
        );
        let places = Places {
            handles: handles.clone(),
            messenger: messenger.clone(),
            surveyor: surveyor.clone(),
        };
        let challenges = Challenges::new(handles.clone(), unwrapper.slot().clone(), roster.clone());
        let admissions = Admissions {
            handles: handles.clone(),
            roster: roster.clone(),
            unattended: unattended.clone(),
            challenges,
            places: places.clone(),
        };
        let reception = Reception {
            handles: handles.clone(),
            roster: roster.clone(),
            messenger: messenger.clone(),
            admissions: admissions.clone(),
            unattended: unattended.clone(),
            whereabouts: whereabouts.clone(),
            verifier: Arc::default(),
        };
        let members = Members {
            handles: handles.clone(),
            surveyor: surveyor.clone(),
            leadership: leadership.clone(),
            unattended: unattended.clone(),
        };

        let vetting = Vetting {
            handles: handles.clone(),
            roster: roster.clone(),
            unattended: unattended.clone(),
            whereabouts: whereabouts.clone(),
            naming,
        };
        let certificates = Certificates::new(
            handles.clone(),
            unwrapper.clone(),
            messenger.clone(),
            condition.clone(),
            vetting.clone(),
        );
        let backups = Backups::new(handles.clone(), messenger.clone(), condition.clone());
        let scheduled = ScheduledBackups::new(
            handles.clone(),
            messenger.clone(),
            condition.clone(),
            backups.clone(),
        );
        let overview = Overview {
            follow_ups: FollowUps::new(handles.clone()),
            handles: handles.clone(),
            roster: roster.clone(),
            surveyor: surveyor.clone(),
            formats: formats.clone(),
            damaged: damaged.clone(),
            leaving: leaving.clone(),
            backups: scheduled.clone(),
            unattended: unattended.clone(),
        };
        let answering = Answering {
            handles: handles.clone(),
            condition: condition.clone(),
            reporter: reporter.clone(),
            certificates: certificates.clone(),
            admissions,
            reception,
            backups: scheduled.clone(),
            leaving: leaving.clone(),
            takeover: takeover.clone(),
            unattended: unattended.clone(),
            whereabouts,
        };
        Self {
            condition,
            overview,
            members,
            join_tokens: JoinTokens::new(handles.clone(), roster.clone()),
            approvals: Approvals::new(handles.clone(), roster.clone(), places),
            leadership,
            leaving,
            kek,
            exposures: Exposures::new(handles.clone()),
            kits: Kits::new(handles.clone(), roster.clone()),
            operators: OperatorRotation::new(handles.clone(), roster.clone()),
            authorities: Authorities::new(handles.clone(), unwrapper.clone()),
            certificates,
            backups,
            settings: Settings::new(handles.clone(), roster.clone(), vetting.clone()),
            state: WholeState::new(handles.clone()),
            unattended,
            takeover,
            outcasts,
            answering,
            loops: Loops {
                handles,
                unwrapper,
                peers,
                roster,
                messenger,
                reporter,
                surveyor,
                formats,
                observer,
                maker,
                damaged,
                scheduled,
                scaling,
                vetting,
                wake,
            },
        }
    }

    /// Starts the background tasks, which run until `stop` becomes `true`. They can be cancelled at
    /// any await point, because all their progress is recorded in the replicated state.
    pub fn run(&self, options: &Options, stop: &watch::Receiver<bool>) -> Vec<JoinHandle<()>> {
        let Loops { handles, unwrapper, peers, roster, messenger, surveyor, wake, .. } =
            self.loops.clone();
        roster.attach(handles.replica.state());
        if let Some(schedule) = &options.schedule {
            self.loops.scheduled.configure(schedule.clone());
        }
        let pace = Pace::new(handles.clone());
        let reconciler = Reconciler {
            handles: handles.clone(),
            unwrapper: unwrapper.clone(),
            peers: peers.clone(),
            reporter: self.loops.reporter.clone(),
            leadership: self.leadership.clone(),
            observer: self.loops.observer.clone(),
            maker: self.loops.maker.clone(),
            rewrapper: Rewrapper::new(
                handles.clone(),
                unwrapper.clone(),
                pace.clone(),
                self.loops.damaged.clone(),
            ),
            renewal: Renewal::new(handles.clone(), unwrapper.clone(), pace),
            wake: wake.clone(),
        };
        let introducer = Introducer::new(
            handles.clone(),
            peers.clone(),
            roster,
            unwrapper.clone(),
            self.answering.whereabouts.clone(),
        );
        let fitness = Fitness::new(
            handles.clone(),
            unwrapper,
            self.condition.clone(),
            self.leadership.clone(),
            // Wait two election timeouts, so that a node with a working HSM has two chances to win
            // first.
            options.election_max * 2,
        );
        // Two round trips, for a vote and the first heartbeat, must fit within the election
        // timeout.
        let fitting = options.election_max * 2 / 5;
        let warnings = self.condition.warnings().clone();
        let round_trips = RoundTrips::new(messenger.clone(), warnings.clone(), fitting);
        let leadership = self.leadership.clone();
        let log_clock = LogClock::new(handles.clone(), messenger.clone(), leadership, warnings);
        let monitor = Monitor { handles: handles.clone(), surveyor: surveyor.clone(), round_trips };
        let outages = OutageReporter {
            handles: handles.clone(),
            roster: self.loops.roster.clone(),
            surveyor,
            condition: self.condition.clone(),
        };
        let expired = Expired::new(handles);
        let mut tasks = vec![
            tokio::spawn(until(stop, reconciler.keep())),
            tokio::spawn(until(stop, self.overview.follow_ups.clone().publish_metric())),
            tokio::spawn(until(stop, fitness.keep())),
            tokio::spawn(until(stop, log_clock.keep())),
            tokio::spawn(until(stop, self.condition.clone().warn_of_doubts())),
            tokio::spawn(until(stop, self.loops.vetting.clone().begin())),
            tokio::spawn(until(stop, expired.keep())),
            tokio::spawn(until(stop, introducer.keep())),
            tokio::spawn(until(stop, self.loops.formats.clone().watch())),
            tokio::spawn(until(stop, self.authorities.clone().keep())),
            tokio::spawn(until(stop, self.loops.scheduled.clone().keep())),
            tokio::spawn(until(stop, self.loops.scheduled.clone().watch_folder())),
            tokio::spawn(until(stop, self.loops.scaling.clone().keep())),
            tokio::spawn(until(stop, monitor.keep())),
            tokio::spawn(until(stop, outages.run())),
            tokio::spawn(until(stop, self.takeover.clone().claim_first_token())),
        ];
        if let Some(certificate) = &options.certificate {
            self.certificates.expect(certificate.current_pem.as_deref());
            let renew = self.certificates.clone().renew(certificate.clone());
            tasks.push(tokio::spawn(until(stop, renew)));
        }
        tasks
    }
}

pub(crate) fn until(
    stop: &watch::Receiver<bool>,
    work: impl Future<Output = ()> + Send + 'static,
) -> impl Future<Output = ()> + Send + 'static {
    let mut stop = stop.clone();
    async move {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = work => {}
        }
    }
}
